//! `cluster.yaml`: read, checked, every diagnostic drawn, and what follows from it.

use crate::planted;
use crm_config::{DIAGNOSTICS_MAX, NoCatalog, Severity, check};

pub fn feed(data: &[u8]) {
    let text = &crm_text::decode(data);
    let checked = check("cluster.yaml", text, &NoCatalog);
    assert!(checked.diagnostics.len() <= DIAGNOSTICS_MAX);
    let refused = checked.diagnostics.iter().any(|found| found.severity == Severity::Error);
    assert_eq!(refused, checked.cluster.is_none());
    for diagnostic in &checked.diagnostics {
        assert!(!diagnostic.render(true).is_empty());
        assert!(!diagnostic.one_line().contains('\n'));
    }
    // The core must accept every configuration that the check accepts.
    assert!(refused || crm_config::parse_for_core(text).is_ok());
    if let Some(cluster) = &checked.cluster {
        crm_config::budget(cluster).iter().for_each(|line| drop(line.to_string()));
        drop(crm_config::describe_change(cluster, cluster));
        planted::reached(cluster.name != "shop");
    }
}
