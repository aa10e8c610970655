//! Converts sections and statements to resources. Old syntax is accepted: `syncer`, `protocol` outside `net`, and implicit volumes. The innermost
//! section wins: a connection overrides its resource, which overrides `common`.

use crm_collections::SortedMap;
use std::cmp::Ordering;

use super::finding::{Finding, Harm, Place, Severity, SyntaxError};
use super::grammar::{self, GrammarCheck};
use super::lex::Word;
use super::model::{Address, Configuration, Connection, Host, Resource, Setting, Settings, Volume};
use super::takes::Era;
use super::tree::{Item, Section, Source, Statement, parse};

/// Reads a file and all included files.
///
/// # Errors A syntax error, or a missing file.
pub fn read(
    file: &str,
    bytes: &[u8],
    source: &mut dyn Source,
) -> Result<Configuration, SyntaxError> {
    let tree = parse(file, bytes, source)?;
    let items = &tree.items;
    let (era, faults) = detect_version(items);
    let mut configuration = Configuration { era, faults: tree.faults, ..Configuration::default() };
    if items.is_empty() && configuration.faults.is_empty() {
        configuration.faults.push(Finding {
            severity: Severity::Warning,
            harm: Harm::Other,
            resource: String::new(),
            place: Place { file: file.into(), line: 1, column: 1 },
            what: "the file is empty".to_owned(),
            hint: "is it the right file?".to_owned(),
        });
    }
    configuration.faults.extend(faults);
    let mut common = Settings::default();
    for section in sections(items, &["common"]) {
        settings(&section.items, &mut common);
    }
    for section in sections(items, &["global"]) {
        let global = configuration.global.get_or_insert_default();
        statements(section)
            .for_each(|statement| set(global, "global", &statement.keyword, statement));
    }
    for section in sections(items, &["resource"]) {
        let resource = resource(section, &common, source);
        match configuration.resources.iter().find(|one| one.name == resource.name) {
            Some(twin) => {
                let what = format!("it is already defined at {}", twin.place);
                configuration.faults.push(Finding {
                    severity: Severity::Error,
                    harm: Harm::Other,
                    resource: resource.name,
                    place: resource.place,
                    what,
                    hint: "give one of the two another name".to_owned(),
                });
            }
            None => configuration.resources.push(resource),
        }
    }
    let below: SortedMap<String, Resource> =
        configuration.resources.iter().map(|one| (one.name.clone(), one.clone())).collect();
    for host in configuration.resources.iter_mut().flat_map(|resource| &mut resource.hosts) {
        if let Some(lower) = host.on_top_of.as_ref().and_then(|name| below.get(name)) {
            stack(host, lower);
        }
    }
    configuration.resources.iter_mut().for_each(find_addresses);
    Ok(configuration)
}

/// Detects the DRBD version from the keywords, and returns the grammar errors for that version.
fn detect_version(items: &[Item]) -> (Option<Era>, Vec<Finding>) {
    let [eight, nine] = [Era::Eight, Era::Nine].map(|era| grammar::validate(items, era));
    let errors = |checked: &GrammarCheck| {
        checked.findings.iter().filter(|finding| finding.severity == Severity::Error).count()
    };
    // A keyword that only one version knows outweighs any number of misspelt ones.
    match eight.only.cmp(&nine.only).then(errors(&nine).cmp(&errors(&eight))) {
        Ordering::Greater => (Some(Era::Eight), eight.findings),
        Ordering::Less => (Some(Era::Nine), nine.findings),
        Ordering::Equal => (None, eight.findings),
    }
}

fn sections<'a>(items: &'a [Item], keywords: &'a [&str]) -> impl Iterator<Item = &'a Section> {
    items.iter().filter_map(move |item| match item {
        Item::Section(section) if keywords.contains(&section.keyword.as_str()) => Some(section),
        _ => None,
    })
}

fn statements(section: &Section) -> impl Iterator<Item = &Statement> {
    section.items.iter().filter_map(|item| match item {
        Item::Statement(statement) => Some(statement),
        Item::Section(_) => None,
    })
}

fn texts(words: &[Word]) -> Vec<String> {
    words.iter().map(|word| word.text.clone()).collect()
}

fn resource(section: &Section, common: &Settings, source: &mut dyn Source) -> Resource {
    let mut own = Settings::default();
    settings(&section.items, &mut own);
    match template(section, source) {
        Some(template) => own.inherit(&template),
        None => own.inherit(common),
    }
    // Volume settings outside the `on` sections apply to all hosts.
    let mut shared = SortedMap::new();
    volumes(&section.items, &mut shared);
    let connections: Vec<Connection> = sections(&section.items, &["connection", "connection-mesh"])
        .map(|section| connection(section, &own))
        .collect();
    let hosts: Vec<Host> =
        section.items.iter().filter_map(|item| host(item, &shared, &own)).collect();
    Resource {
        name: section.words.first().map(|name| name.text.clone()).unwrap_or_default(),
        place: section.place.clone(),
        settings: own,
        hosts,
        connections,
    }
}

/// `template-file` of 9: the `common` of another file instead of the usual one.
fn template(section: &Section, source: &mut dyn Source) -> Option<Settings> {
    let statement = statements(section).find(|statement| statement.keyword == "template-file")?;
    let file = &statement.words.first()?.text;
    let (name, bytes) = source.include(file, &statement.place.file).ok()?.pop()?;
    let tree = parse(&name, &bytes, &mut ()).ok()?;
    let mut template = Settings::default();
    sections(&tree.items, &["common"]).for_each(|common| settings(&common.items, &mut template));
    Some(template)
}

/// `connection { host alpha address 10.0.0.1:7788; ... }` of 9, also with `path { ... }` around the hosts.
fn connection(section: &Section, above: &Settings) -> Connection {
    let mut own = Settings::default();
    settings(&section.items, &mut own);
    own.inherit(above);
    let mut connection = Connection {
        place: section.place.clone(),
        hosts: Vec::new(),
        addresses: Vec::new(),
        settings: own,
    };
    for around in std::iter::once(section).chain(sections(&section.items, &["path"])) {
        for item in &around.items {
            let (keyword, words) = match item {
                Item::Statement(Statement { keyword, words, .. })
                | Item::Section(Section { keyword, words, .. }) => (keyword, words),
            };
            match keyword.as_str() {
                "hosts" => connection.hosts.extend(texts(words)),
                "host" => end(&texts(words), &mut connection),
                _ => {}
            }
        }
    }
    connection
}

/// `alpha address 10.0.0.1:7788 via ...`
fn end(words: &[String], connection: &mut Connection) {
    let Some((name, rest)) = words.split_first() else { return };
    if !connection.hosts.contains(name) {
        connection.hosts.push(name.clone());
    }
    let said = rest.split(|word| word == "via").next().unwrap_or_default();
    if let Some(address) = said.strip_prefix(&["address".to_owned()]).and_then(Address::read) {
        connection.addresses.push((name.clone(), address));
    }
}

fn host(item: &Item, shared: &SortedMap<u32, Volume>, above: &Settings) -> Option<Host> {
    let (keyword, words, items, place) = match item {
        Item::Section(Section { keyword, words, items, place }) => {
            (keyword, words, items.as_slice(), place)
        }
        // `floating 10.0.0.1:7788;`
        Item::Statement(Statement { keyword, words, place }) if keyword == "floating" => {
            (keyword, words, [].as_slice(), place)
        }
        Item::Statement(_) => return None,
    };
    let words = texts(words);
    let (names, address, on_top_of) = match keyword.as_str() {
        "on" => (words, None, None),
        "floating" => (Vec::new(), Address::read(&words), None),
        "stacked-on-top-of" => (Vec::new(), None, words.first().cloned()),
        _ => return None,
    };
    let mut own = Settings::default();
    settings(items, &mut own);
    own.inherit(above);
    let mut host = Host {
        names,
        on_top_of,
        place: place.clone(),
        address,
        node_id: None,
        settings: own,
        volumes: shared.clone(),
    };
    volumes(items, &mut host.volumes);
    for item in items {
        if let Item::Statement(statement) = item {
            match statement.keyword.as_str() {
                "address" => host.address = Address::read(&texts(&statement.words)),
                "node-id" => {
                    host.node_id =
                        statement.words.first().and_then(|id| crate::fields::number(&id.text));
                }
                _ => {}
            }
        }
    }
    Some(host)
}

/// A stacked resource runs wherever the lower resource is Primary, and uses the lower resource's
/// devices as disks.
fn stack(host: &mut Host, lower: &Resource) {
    host.names = lower.hosts.iter().flat_map(|host| host.names.clone()).collect();
    for (number, volume) in &mut host.volumes {
        let below = lower.hosts.first().and_then(|host| host.volumes.get(number));
        volume.disk = below.and_then(|volume| volume.device.clone());
        volume.meta_disk = Some("internal".to_owned());
    }
}

/// A host without an `address` takes it from its connections.
fn find_addresses(resource: &mut Resource) {
    for host in resource.hosts.iter_mut().filter(|host| host.address.is_none()) {
        let mut said = resource.connections.iter().flat_map(|connection| &connection.addresses);
        let found = said.find(|(name, _)| host.names.contains(name));
        host.address = found.map(|(_, address)| address.clone());
    }
}

/// `volume N { ... }`, or the same statements without it for volume 0.
fn volumes(items: &[Item], volumes: &mut SortedMap<u32, Volume>) {
    for item in items {
        match item {
            Item::Statement(statement) => volume(statement, 0, volumes),
            Item::Section(section) if section.keyword == "volume" => {
                let number =
                    section.words.first().and_then(|name| crate::fields::number(&name.text));
                let Some(number) = number else { continue };
                statements(section).for_each(|statement| volume(statement, number, volumes));
                let mut own = Settings::default();
                settings(&section.items, &mut own);
                let volume = volumes.entry(number).or_default();
                own.inherit(&volume.settings);
                volume.settings = own;
            }
            Item::Section(_) => {}
        }
    }
}

fn volume(statement: &Statement, number: u32, volumes: &mut SortedMap<u32, Volume>) {
    let words = texts(&statement.words);
    let joined = || Some(words.concat()).filter(|text| !text.is_empty());
    match statement.keyword.as_str() {
        "device" => {
            let volume = volumes.entry(number).or_default();
            (volume.device, volume.minor) = device(&words);
        }
        "disk" => volumes.entry(number).or_default().disk = joined(),
        "meta-disk" | "flexible-meta-disk" => {
            volumes.entry(number).or_default().meta_disk = joined();
        }
        _ => {}
    }
}

/// `/dev/drbd0`, `minor 0`, `/dev/drbd_r0 minor 0`; `/dev/` may be left out.
fn device(words: &[String]) -> (Option<String>, Option<u32>) {
    let whole = |path: &str| match path.strip_prefix("drbd") {
        Some(_) => format!("/dev/{path}"),
        None => path.to_owned(),
    };
    match words {
        [path] => {
            let path = whole(path);
            let minor = path.strip_prefix("/dev/drbd").and_then(crate::fields::number);
            (Some(path), minor)
        }
        [word, minor] if word == "minor" => {
            let minor: Option<u32> = crate::fields::number(minor);
            (minor.map(|minor| format!("/dev/drbd{minor}")), minor)
        }
        [path, word, minor] if word == "minor" => (Some(whole(path)), crate::fields::number(minor)),
        _ => (None, None),
    }
}

/// The options of this section itself, and of the sections in it that hold nothing else.
fn settings(items: &[Item], settings: &mut Settings) {
    for item in items {
        match item {
            Item::Statement(statement) => match statement.keyword.as_str() {
                "protocol" => set(settings, "net", "protocol", statement),
                // 0.7 has its handler outside of any section.
                "incon-degr-cmd" => set(settings, "handlers", "pri-on-incon-degr", statement),
                _ => {}
            },
            Item::Section(section) => match section.keyword.as_str() {
                name @ ("disk" | "handlers" | "net" | "options" | "startup") => {
                    for statement in statements(section) {
                        set(settings, name, &statement.keyword, statement);
                    }
                }
                "syncer" => statements(section).for_each(|statement| syncer(statement, settings)),
                _ => {}
            },
        }
    }
}

/// Maps an option of `syncer` to its section and name in 8.4 and later.
fn syncer(statement: &Statement, settings: &mut Settings) {
    let (section, name) = match statement.keyword.as_str() {
        "rate" => ("disk", "resync-rate"),
        "after" => ("disk", "resync-after"),
        name @ ("verify-alg" | "csums-alg" | "use-rle" | "data-integrity-alg") => ("net", name),
        name @ ("cpu-mask" | "on-no-data-accessible") => ("options", name),
        // 0.7's `group` has no successor: resyncs run side by side.
        "group" => ("syncer", "group"),
        name => ("disk", name),
    };
    set(settings, section, name, statement);
}

fn set(settings: &mut Settings, section: &str, name: &str, statement: &Statement) {
    // `no-disk-flushes;` is how 8.3 says `disk-flushes no;`.
    let (name, alone) = match name.strip_prefix("no-") {
        Some(name) => (name, "no"),
        None => (name, "yes"),
    };
    let value = match statement.words.as_slice() {
        [] => alone.to_owned(),
        words => texts(words).join(" "),
    };
    settings.set(section, name, Setting { value, place: statement.place.clone() });
}
