//! Every option that DRBD knows, by section.

use super::takes::Known::{self, Always, Before, Eight, Nine};
use super::takes::Takes::{self, Nothing, Number, NumberOr, One, Text, Words, YesNo};

/// An option's name, its allowed values, and the versions that know it.
pub(super) type Row = (&'static str, Takes, Known);

const SECTORS: u64 = 512;
const KIB: u64 = 1024;
const ANY: Takes = Number(0, u64::MAX, 1);

pub(super) const GLOBAL: &[Row] = &[
    ("cmd-timeout-long", Number(0, 900, 0), Always),
    ("cmd-timeout-medium", Number(0, 900, 0), Always),
    ("cmd-timeout-short", Number(0, 900, 0), Always),
    ("dialog-refresh", Number(0, 600, 0), Always),
    ("disable-ip-verification", Nothing, Always),
    ("minor-count", Number(1, 255, 0), Always),
    ("udev-always-use-vnr", Nothing, Always),
    ("usage-count", One(&["yes", "no", "ask"]), Always),
];

pub(super) const NET: &[Row] = &[
    ("after-sb-0pri", One(AFTER_SPLIT), Nine),
    ("after-sb-0pri", One(AFTER_SPLIT_BY_NAME), Eight),
    (
        "after-sb-1pri",
        One(&[
            "disconnect",
            "consensus",
            "discard-secondary",
            "call-pri-lost-after-sb",
            "violently-as0p",
        ]),
        Always,
    ),
    ("after-sb-2pri", One(&["disconnect", "call-pri-lost-after-sb", "violently-as0p"]), Always),
    ("allow-remote-read", YesNo, Nine),
    ("allow-two-primaries", YesNo, Always),
    ("always-asbp", YesNo, Always),
    ("congestion-extents", Number(67, 65534, 0), Always),
    ("congestion-fill", Number(0, 20_971_520, SECTORS), Always),
    ("connect-int", Number(1, 120, 0), Always),
    ("cram-hmac-alg", Text(64), Always),
    ("csums-after-crash-only", YesNo, Always),
    ("csums-alg", Text(64), Always),
    ("data-integrity-alg", Text(64), Always),
    ("fencing", One(POLICIES), Nine),
    ("ko-count", Number(0, 200, 0), Always),
    ("load-balance-paths", YesNo, Nine),
    ("max-buffers", Number(32, 131_072, 1), Always),
    ("max-epoch-size", Number(1, 20_000, 0), Always),
    ("on-congestion", One(&["block", "pull-ahead", "disconnect"]), Always),
    ("on-disconnect", Words, Before("nothing: it always tries to connect again")),
    ("ping-int", Number(1, 120, 0), Always),
    ("ping-timeout", Number(1, 300, 0), Always),
    ("protocol", One(&["A", "B", "C"]), Always),
    ("rcvbuf-size", Number(0, 10_485_760, 1), Always),
    ("rdma-ctrl-rcvbuf-size", ANY, Nine),
    ("rdma-ctrl-sndbuf-size", ANY, Nine),
    (
        "rr-conflict",
        One(&["disconnect", "call-pri-lost", "violently", "retry-connect", "auto-discard"]),
        Always,
    ),
    ("shared-secret", Text(64), Always),
    ("sndbuf-size", Number(0, 10_485_760, 1), Always),
    ("socket-check-timeout", Number(0, 300, 0), Always),
    ("tcp-cork", YesNo, Always),
    ("timeout", Number(1, 600, 0), Always),
    ("tls", YesNo, Nine),
    ("tls-certificate", Text(256), Nine),
    ("tls-keyring", Text(256), Nine),
    ("tls-privkey", Text(256), Nine),
    ("transport", Text(64), Nine),
    ("unplug-watermark", Number(1, 131_072, 0), Eight),
    ("use-rle", YesNo, Always),
    ("verify-alg", Text(64), Always),
];

pub(super) const DISK: &[Row] = &[
    ("al-extents", Number(1, 65534, 0), Always),
    ("al-updates", YesNo, Always),
    ("bitmap", YesNo, Nine),
    ("block-size", ANY, Nine),
    ("c-delay-target", Number(1, 100, 0), Always),
    ("c-fill-target", Number(0, 1_048_576, SECTORS), Always),
    ("c-max-rate", Number(0, 4_194_304, KIB), Always),
    ("c-min-rate", Number(0, 4_194_304, KIB), Always),
    ("c-plan-ahead", Number(0, 300, 0), Always),
    ("disable-write-same", YesNo, Always),
    ("discard-granularity", ANY, Nine),
    ("discard-zeroes-if-aligned", YesNo, Always),
    ("disk-barrier", YesNo, Always),
    ("disk-drain", YesNo, Always),
    ("disk-flushes", YesNo, Always),
    ("disk-timeout", Number(0, 6000, 0), Always),
    ("fencing", One(POLICIES), Eight),
    ("max-bio-bvecs", Number(0, 128, 0), Eight),
    ("md-flushes", YesNo, Always),
    ("on-io-error", One(&["pass_on", "call-local-io-error", "detach"]), Always),
    ("read-balancing", One(READ_FROM), Always),
    ("resync-after", Text(128), Always),
    ("resync-rate", Number(1, 8_388_608, KIB), Always),
    ("rs-discard-granularity", Number(0, 1_048_576, 1), Always),
    ("size", Number(0, 2_199_023_255_552, SECTORS), Always),
    ("use-bmbv", YesNo, Eight),
];

/// The options of `disk` inside a connection, which are the options that concern a single peer.
pub(super) const PEER_DISK: &[Row] = &[
    ("bitmap", YesNo, Nine),
    ("c-delay-target", Number(1, 100, 0), Nine),
    ("c-fill-target", Number(0, 1_048_576, SECTORS), Nine),
    ("c-max-rate", Number(0, 4_194_304, KIB), Nine),
    ("c-min-rate", Number(0, 4_194_304, KIB), Nine),
    ("c-plan-ahead", Number(0, 300, 0), Nine),
    ("peer-tiebreaker", YesNo, Nine),
    ("resync-rate", Number(1, 8_388_608, KIB), Nine),
    ("resync-without-replication", YesNo, Nine),
];

pub(super) const OPTIONS: &[Row] = &[
    ("auto-promote", YesNo, Nine),
    ("auto-promote-timeout", Number(0, 600, 0), Nine),
    ("cpu-mask", Text(256), Always),
    ("drbd8-api-compatibility", YesNo, Nine),
    ("max-io-depth", Number(4, 4_294_967_295, 0), Nine),
    ("on-no-data-accessible", One(&["io-error", "suspend-io"]), Always),
    ("on-no-quorum", One(&["io-error", "suspend-io"]), Nine),
    ("on-suspended-primary-outdated", One(&["disconnect", "force-secondary"]), Nine),
    ("peer-ack-delay", Number(1, 10_000, 0), Nine),
    ("peer-ack-window", Number(2048, 204_800, SECTORS), Nine),
    ("quorum", NumberOr(&["off", "majority", "all"]), Nine),
    ("quorum-minimum-redundancy", NumberOr(&["off", "majority", "all"]), Nine),
    ("twopc-retry-timeout", Number(1, 50, 0), Nine),
    ("twopc-timeout", Number(50, 600, 0), Nine),
];

pub(super) const STARTUP: &[Row] = &[
    ("become-primary-on", Words, Always),
    ("degr-wfc-timeout", Number(0, 300_000, 0), Always),
    ("outdated-wfc-timeout", Number(0, 300_000, 0), Always),
    ("stacked-timeouts", Nothing, Always),
    ("wait-after-sb", YesNo, Always),
    ("wfc-timeout", Number(0, 300_000, 0), Always),
];

pub(super) const HANDLERS: &[Row] = &[
    ("after-resync-target", COMMAND, Always),
    ("before-resync-source", COMMAND, Always),
    ("before-resync-target", COMMAND, Always),
    ("disconnected", COMMAND, Nine),
    ("fence-peer", COMMAND, Always),
    ("initial-split-brain", COMMAND, Always),
    ("local-io-error", COMMAND, Always),
    ("out-of-sync", COMMAND, Always),
    ("outdate-peer", COMMAND, Always),
    ("pri-lost", COMMAND, Always),
    ("pri-lost-after-sb", COMMAND, Always),
    ("pri-on-incon-degr", COMMAND, Always),
    ("quorum-lost", COMMAND, Nine),
    ("split-brain", COMMAND, Always),
    ("unfence-peer", COMMAND, Always),
];

/// DRBD 8.4 and 9 moved these options to other sections, but still accept them here.
pub(super) const SYNCER: &[Row] = &[
    ("after", Text(128), Always),
    ("al-extents", Number(1, 65534, 0), Always),
    ("c-delay-target", Number(1, 100, 0), Eight),
    ("c-fill-target", Number(0, 1_048_576, SECTORS), Eight),
    ("c-max-rate", Number(0, 4_194_304, KIB), Eight),
    ("c-min-rate", Number(0, 4_194_304, KIB), Eight),
    ("c-plan-ahead", Number(0, 300, 0), Eight),
    ("cpu-mask", Text(256), Always),
    ("csums-alg", Text(64), Always),
    ("data-integrity-alg", Text(64), Nine),
    ("group", Words, Before("`resync-after` in `disk`")),
    ("on-no-data-accessible", One(&["io-error", "suspend-io"]), Always),
    ("rate", Number(1, 8_388_608, KIB), Always),
    ("use-rle", YesNo, Always),
    ("verify-alg", Text(64), Always),
];

pub(super) const PROXY: &[Row] = &[
    ("bwlimit", ANY, Always),
    ("compression", ANY, Always),
    ("memlimit", ANY, Always),
    ("ping-timeout", Number(1, 300, 0), Always),
    ("rcvbuf-size", Number(0, 10_485_760, 1), Always),
    ("read-loops", ANY, Always),
    ("sndbuf-size", Number(0, 10_485_760, 1), Always),
];

const POLICIES: &[&str] = &["dont-care", "resource-only", "resource-and-stonith"];
const READ_FROM: &[&str] = &[
    "prefer-local",
    "prefer-remote",
    "round-robin",
    "least-pending",
    "when-congested-remote",
    "32K-striping",
    "64K-striping",
    "128K-striping",
    "256K-striping",
    "512K-striping",
    "1M-striping",
];
const AFTER_SPLIT: &[&str] = &[
    "disconnect",
    "discard-younger-primary",
    "discard-older-primary",
    "discard-zero-changes",
    "discard-least-changes",
    "discard-local",
    "discard-remote",
];
/// A host name follows the last one.
const AFTER_SPLIT_BY_NAME: &[&str] = &[
    "disconnect",
    "discard-younger-primary",
    "discard-older-primary",
    "discard-zero-changes",
    "discard-least-changes",
    "discard-local",
    "discard-remote",
    "discard-node-",
];
const COMMAND: Takes = Text(256);
