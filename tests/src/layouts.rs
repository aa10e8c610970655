//! The manual's layouts, as a laboratory without a router can run them.

/// The layout without its uplink check, which is its last key.
#[must_use]
pub fn without_uplink(layout: &str) -> String {
    let (rest, _) = layout.split_once("checks:\n  uplink:").expect("the layout's uplink check");
    rest.replace("    needs: [uplink]\n", "").replace("needs: [uplink], ", "")
}
