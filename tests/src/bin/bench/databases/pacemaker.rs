//! Pacemaker with the shell agents. It checks the primary every second, and fences without a delay.

use super::{LIMIT, Manager, PAUSE, Pair, moving_address};
use crate::pacemaker::{self, Settings, pairs};
use crate::setup::ADDRESS;

pub(super) const MANAGER: Manager = Manager {
    name: "Pacemaker",
    program: || None,
    fails_over: true,
    locate: moving_address,
    found,
    wait_ready: |pair, _| drop(pacemaker::wait_until_well(&pair.lab)),
    switch_to: |pair, node| {
        pair.shell(node, &format!("crm_resource -r both --move --promoted -N {node}"));
        pair.lab.wait("the address has moved", LIMIT, |lab| {
            std::thread::sleep(PAUSE);
            lab.node(node).has_address(ADDRESS)
        });
    },
    tidy_up: |pair, node| drop(pair.shell(node, "crm_resource -r both --clear")),
};

fn found(pair: &mut Pair) {
    let settings = Settings { priority_fencing_delay: 0, power_wait: 0, token: 1 };
    // This mounts a new /run, so it comes first.
    pacemaker::found(&pair.lab, &pair.boards, settings);
    pair.install();

    let parameters = pair.database.ocf_parameters.iter();
    let parameters: Vec<_> = parameters.map(|(key, it)| (*key, (*it).to_owned())).collect();
    let clone = [("promotable", "true".to_owned()), ("notify", "true".to_owned())];
    let text = format!(
        "<configuration><resources><clone id='both'>{}\
         <primitive id='db' class='ocf' provider='heartbeat' type='{}'>{}<operations>\
         <op id='primary' name='monitor' interval='1s' role='Promoted'/>\
         <op id='replica' name='monitor' interval='2s' role='Unpromoted'/>\
         </operations></primitive></clone></resources><constraints>\
         <rsc_colocation id='with' rsc='address' with-rsc='both' with-rsc-role='Promoted' score='INFINITY'/>\
         <rsc_order id='up' first='both' first-action='promote' then='address' then-action='start' symmetrical='false'/>\
         </constraints></configuration>",
        pairs("meta_attributes", "both-are", &clone),
        pair.database.agent,
        pairs("instance_attributes", "db-is", &parameters),
    );
    pair.shell("alpha", &format!("cibadmin --modify --scope configuration --xml-text \"{text}\""));
}
