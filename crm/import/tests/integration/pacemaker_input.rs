//! The two forms of a CIB give the same result, and input past the limits is refused.

use crm_config::NoCatalog;
use crm_import::{File, ImportError, Imported, Known, Summary, pacemaker};

fn import(text: &str) -> Result<Imported, ImportError> {
    pacemaker(&File::new("cib", text), &Known::default(), &NoCatalog)
}

/// The text was printed by crmsh 4.4 from the XML.
#[test]
fn text_and_xml_give_the_same_result() {
    let [xml, text] = [
        include_str!("../pacemaker/both_forms_xml.txt"),
        include_str!("../pacemaker/both_forms_text.txt"),
    ]
    .map(|case| import(case.split("== ").nth(1).unwrap().split_once('\n').unwrap().1).unwrap());
    let live = |imported: &Imported| -> Vec<String> {
        let lines = imported.yaml.lines().filter(|line| !line.trim_start().starts_with('#'));
        lines.map(str::to_owned).collect()
    };
    assert_eq!(live(&xml), live(&text));
    assert_eq!(Summary::of(&xml.findings), Summary::of(&text.findings));
    assert_eq!(crm_config::parse(&text.yaml).unwrap().groups[0].resources.len(), 3);
}

#[test]
fn input_past_the_limits_is_refused() {
    let names =
        |prefix: &str| Vec::from_iter((0..4000).map(|it| format!("{prefix}{it}"))).join(" ");
    let attributes: String = (0..5000).map(|number| format!(" a{number}=''")).collect();
    for (text, limit) in [
        (
            format!("node a\norder o Mandatory: ( {} ) ( {} )", names("a"), names("b")),
            "20000 pairs",
        ),
        (format!("node a\ngroup g {}", names("a")), "2000 resources"),
        (format!("<cib>{}", "<configuration>".repeat(100_000)), "too deeply nested"),
        ("<cib>".repeat(9000) + &"</cib>".repeat(9000), "64 deep"),
        (format!("<cib{attributes}/>"), "too many attributes"),
    ] {
        let reason = import(&text).unwrap_err().reason;
        assert!(reason.contains(limit), "{reason}");
    }
}

#[test]
fn an_address_for_readers_follows_a_standby_of_mysql() {
    let yaml = |rule: &str| {
        let text = format!(
            "node a\nnode b\nprimitive sql mysql\nms db sql\nprimitive reader IPaddr2 params ip=10.0.0.9\nlocation l reader rule -inf: {rule}"
        );
        import(&text).unwrap().yaml
    };
    assert!(yaml("readable eq 0").contains(r#"follow: "db standby""#));
    assert!(yaml("readable eq 0").contains("otherwise: primary"));
    assert!(!yaml("readable eq 1").contains("follow:"));
}
