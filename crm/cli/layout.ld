/* Moves the code that the daemon seldom or never runs behind the rest of the program.
 *
 * The daemon locks the pages that it touches, and the kernel maps 64 KiB around each. Scattered code would lock most of
 * the program. A pattern that matches too much or nothing changes only the daemon's memory (`bench idle`).
 *
 * A name is its length and its letters. The first line that matches decides.
 */
SECTIONS {
    .text.apart : {
        /* The compiler merges equal functions under any one of their names, so these may be the daemon's. */
        *(.text.*8grow_one* .text.*10dying_next*)
        /* Commands of `crm`. */
        *(.text.*7crm_cli[0-9A-Z]* .text.*7crm_sim[0-9A-Z]* .text.*10crm_import[0-9A-Z]* .text.*9roxmltree[0-9A-Z]*)
        *(.text.*7crm_web[0-9A-Z]* .text.*10crm_alerts[0-9A-Z]* .text.*11crm_sandbox[0-9A-Z]*)
        *(.text.*7crm_api8problems* .text.*7crm_api6client* .text.*10crm_config6change* .text.*10crm_config5draft*)
        *(.text.*10crm_daemon7witness*)
        /* Agents. */
        *(.text.*10crm_agents[0-9A-Z]* .text.*8crm_drbd[0-9A-Z]* .text.*9sys_mount[0-9A-Z]*)
        /* The command line is read before anything is locked. */
        *(.text.*12clap_builder[0-9A-Z]* .text.*13clap_complete[0-9A-Z]* .text.*11clap_mangen[0-9A-Z]*)
        /* Parts that many clusters do not use. */
        *(.text.*8crm_core7managed* .text.*10crm_daemon8services*)
        *(.text.*20netlink_packet_route2tc* .text.*20netlink_packet_route4link9link_info*)
        /* Reports of errors and panics. */
        *(.text.*17annotate_snippets[0-9A-Z]* .text.*5gimli[0-9A-Z]* .text.*9addr2line[0-9A-Z]*)
        *(.text.*14rustc_demangle[0-9A-Z]* .text.*11miniz_oxide[0-9A-Z]* .text.*5Debug3fmt*)
        /* Sorting of long lists. */
        *(.text.*5slice4sort6stable* .text.*5slice4sort8unstable* .text.*5slice4sort6shared5pivot*)
        *(.text.*5slice4sort*sort[48]_stable* .text.*5slice4sort*small_sort* .text.*5slice4sort*merge*)
    }
} INSERT AFTER .text;
