//! DRBD's configuration: read however it was saved, held against the grammar of both generations, checked.

use crate::planted;
use crm_drbd::conf::{Context, Era, check, read};

pub fn feed(data: &[u8]) {
    let line = |text: String| assert!(text.len() < 8192 && !text.contains('\n'), "{text:?}");
    let configuration = match read("r0.res", data, &mut ()) {
        Ok(configuration) => configuration,
        Err(error) => return line(error.to_string()),
    };
    for loaded in [Era::Eight, Era::Nine] {
        let nodes = vec!["alpha".to_owned(), "beta".to_owned()];
        let context = Context { nodes, databases: vec!["r0".to_owned()], loaded: Some(loaded), machine: None };
        let findings = check(&configuration, &context);
        // Whatever DRBD does not take is told.
        assert!(configuration.faults.iter().all(|fault| findings.contains(fault)));
        findings.iter().for_each(|finding| line(finding.to_string()));
    }
    let names = configuration.resources.iter().map(|resource| &resource.name);
    planted::reached({ names }.any(|name| name.bytes().any(|byte| byte.is_ascii_uppercase())));
}
