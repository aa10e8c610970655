//! The nodes, resources and defaults of a CIB, with templates and inherited options resolved.

use super::crmsh::REFERENCE;
use super::pairs::{Index, Pair, Pairs};
use super::tree::Element;
use crate::finding::Origin;
use crm_collections::SortedSet;
use std::collections::HashMap;

pub(super) struct Cib<'a> {
    pub(super) root: &'a Element,
    pub(super) index: Index<'a>,
    /// By name, as Pacemaker breaks ties.
    pub(super) nodes: Vec<Node<'a>>,
    pub(super) properties: Pairs<'a>,
    pub(super) operation_defaults: Pairs<'a>,
    /// By id, so that the order of the file does not matter.
    pub(super) items: Vec<Item<'a>>,
    /// The target of each resource id.
    pub(super) targets: HashMap<&'a str, Target>,
    /// The resources that a tag or a template stands for in a constraint.
    pub(super) tags: HashMap<&'a str, Vec<&'a str>>,
}

pub(super) struct Node<'a> {
    pub(super) name: &'a str,
    pub(super) attributes: Pairs<'a>,
    pub(super) at: Origin,
}

/// A resource at the top level: a primitive, a group, a clone or a bundle.
pub(super) struct Item<'a> {
    pub(super) element: &'a Element,
    /// The item itself, or the child of a clone.
    pub(super) group: Option<&'a Element>,
    /// The options of the top element, without defaults.
    pub(super) meta: Pairs<'a>,
    pub(super) members: Vec<Primitive<'a>>,
    /// The members of the class `stonith`.
    pub(super) devices: Vec<Primitive<'a>>,
}

pub(super) struct Primitive<'a> {
    pub(super) element: &'a Element,
    pub(super) class: &'a str,
    pub(super) provider: &'a str,
    pub(super) kind: &'a str,
    pub(super) params: Pairs<'a>,
    pub(super) meta: Pairs<'a>,
    pub(super) operations: Vec<&'a Element>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub(super) item: usize,
    pub(super) part: Part,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Whole,
    /// An index into `members`.
    Member(usize),
    Device,
}

/// Further operations of one primitive are not read, and so are reported.
const OPERATIONS_MAX: usize = 50;

impl<'a> Cib<'a> {
    pub(super) fn of(root: &'a Element) -> Cib<'a> {
        let index = Index::of(root.mark());
        let pairs = |section: &'a str, set: &'a str| {
            index.pairs(&root.named(section).map(Element::mark).collect::<Vec<_>>(), set)
        };
        let properties = pairs("crm_config", "cluster_property_set");
        let operation_defaults = pairs("op_defaults", "meta_attributes");
        let defaults = pairs("rsc_defaults", "meta_attributes");
        let (nodes, items, targets, tags) = Default::default();
        let mut cib =
            Cib { root, index, nodes, properties, operation_defaults, items, targets, tags };
        cib.read_nodes();
        let mut resources = cib.section("resources");
        resources
            .retain(|it| ["primitive", "group", "clone", "master", "bundle"].contains(&&*it.name));
        resources.sort_by_key(|element| element.id());
        for element in resources {
            cib.read_item(element, &defaults);
        }
        for tag in cib.section("tags") {
            cib.tags.insert(tag.id(), tag.named("obj_ref").map(Element::id).collect());
        }
        cib
    }

    /// The elements of a section, which stay unmarked.
    pub(super) fn section(&self, name: &'a str) -> Vec<&'a Element> {
        self.root.named(name).flat_map(|section| &section.mark().children).collect()
    }

    /// The constraints of one kind, by id.
    pub(super) fn constraints(&self, name: &str) -> Vec<&'a Element> {
        let mut constraints = self.section("constraints");
        constraints.retain(|constraint| constraint.name == name);
        constraints.sort_by_key(|constraint| constraint.id());
        constraints
    }

    /// Node names are not case-sensitive.
    pub(super) fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.name.eq_ignore_ascii_case(name))
    }

    /// A property that Pacemaker 3 has renamed from `stonith-…` to `fencing-…`.
    pub(super) fn fencing_property(&self, name: &str) -> Option<Pair<'a>> {
        self.properties.take_any(&[&format!("fencing-{name}"), &format!("stonith-{name}")])
    }

    /// The position of `stonith-enabled=false`.
    pub(super) fn fencing_disabled(&self) -> Option<Origin> {
        let enabled = |name| self.properties.read(name, super::pairs::boolean);
        let (is_enabled, at) = enabled("fencing-enabled").or_else(|| enabled("stonith-enabled"))?;
        (!is_enabled).then_some(at)
    }

    /// The nodes that location constraints name, for a fragment that lists none.
    pub(super) fn named_nodes(&self) -> SortedSet<&'a str> {
        let elements = self.constraints("rsc_location").into_iter().flat_map(Element::descendants);
        let name = |element: &'a Element| match element.peek("attribute") {
            Some("#uname") => element.peek("value"),
            _ => element.peek("node"),
        };
        elements.filter_map(name).collect()
    }

    fn read_nodes(&mut self) {
        for element in self.section("nodes") {
            let is_member = matches!(element.peek("type"), None | Some("member" | "normal"));
            let name = element.peek("uname").filter(|_| element.name == "node" && is_member);
            let Some(name) = name else { continue };
            element.mark().take("uname");
            element.take("type");
            let attributes = self.index.pairs(&[element], "instance_attributes");
            self.nodes.push(Node { name, attributes, at: element.at() });
        }
        self.nodes.sort_by_key(|node| {
            let stem = node.name.trim_end_matches(|letter: char| letter.is_ascii_digit());
            (stem.to_lowercase(), node.name.len(), node.name)
        });
        // A node that was replaced keeps its old entry.
        self.nodes.dedup_by(|later, first| {
            let is_same = later.name == first.name;
            if is_same {
                first.attributes = first.attributes.clone().or(&later.attributes);
            }
            is_same
        });
    }

    fn read_item(&mut self, element: &'a Element, defaults: &Pairs<'a>) {
        let is_group = |it: &&Element| it.name == "group";
        let group =
            Some(element).filter(is_group).or_else(|| element.children.iter().find(is_group));
        let (mut params, mut meta) = (Pairs::default(), defaults.clone());
        let mut parents: Vec<&Element> = [element].into_iter().chain(group).collect();
        parents.dedup_by_key(|parent| std::ptr::from_ref(*parent));
        parents.retain(|parent| parent.name != "primitive");
        let number = self.items.len();
        for parent in &parents {
            params = self.index.pairs(&[parent.mark()], "instance_attributes").or(&params);
            meta = self.index.pairs(&[*parent], "meta_attributes").or(&meta);
            self.targets.insert(parent.id(), Target { item: number, part: Part::Whole });
        }
        let own = self.index.pairs(&[element], "meta_attributes");
        let mut item = Item { element, group, meta: own, members: Vec::new(), devices: Vec::new() };
        let children = parents.last().map_or(std::slice::from_ref(element), |it| &it.children);
        for child in children.iter().filter(|it| it.name == "primitive" || it.name == REFERENCE) {
            let primitive = self.primitive(child, &params, &meta);
            let (list, part) = match primitive.class {
                "stonith" => (&mut item.devices, Part::Device),
                _ => {
                    let part = Part::Member(item.members.len());
                    (&mut item.members, part)
                }
            };
            list.push(primitive);
            self.targets.insert(child.id(), Target { item: number, part });
        }
        self.items.push(item);
    }

    fn primitive(
        &mut self,
        element: &'a Element,
        params: &Pairs<'a>,
        meta: &Pairs<'a>,
    ) -> Primitive<'a> {
        let template =
            element.mark().take("template").and_then(|id| self.index.get("template", id));
        if let Some(template) = template {
            self.tags.entry(template.mark().id()).or_default().push(element.id());
        }
        let attribute = |name| template.unwrap_or(element).take(name).unwrap_or_default();
        let pairs = |set| {
            let inherited = self.index.pairs(template.as_slice(), set);
            self.index.pairs(&[element], set).or(&inherited)
        };
        let operations_of = |owner: &'a Element| {
            let lists = owner.named("operations").filter_map(|list| self.index.resolve(list));
            lists.flat_map(|list| list.mark().named("op")).take(OPERATIONS_MAX).collect::<Vec<_>>()
        };
        let mut operations = operations_of(element);
        let own = operations.len();
        for inherited in template.map(operations_of).unwrap_or_default() {
            let key = |it: &'a Element| (it.peek("name"), it.peek("role"));
            if operations.iter().take(own).any(|it| key(it) == key(inherited)) {
                inherited.mark_overridden();
            } else {
                operations.push(inherited);
            }
        }
        Primitive {
            element,
            class: attribute("class"),
            provider: attribute("provider"),
            kind: attribute("type"),
            params: pairs("instance_attributes").or(params),
            meta: pairs("meta_attributes").or(meta),
            operations,
        }
    }
}

impl<'a> Item<'a> {
    pub(super) fn id(&self) -> &'a str {
        self.element.id()
    }

    pub(super) fn is_clone(&self) -> bool {
        matches!(self.element.name.as_str(), "clone" | "master")
    }

    pub(super) fn is_promotable(&self) -> bool {
        self.is_clone() && self.meta.is("promotable", true).is_some()
            || self.element.name == "master"
    }

    /// A clone that answers for one address on several nodes, each for a share of the clients.
    pub(super) fn is_shared_address(&self) -> bool {
        let is_set = |pairs: &Pairs<'_>, name| {
            pairs.peek(name).is_some_and(|pair| super::pairs::boolean(pair.value) == Some(true))
        };
        self.cloned().is_some_and(|it| {
            it.is_standard(&["IPaddr2"])
                && is_set(&it.meta, "globally-unique")
                && !is_set(&it.params, "unique_clone_address")
        })
    }

    /// Whether this is a plain clone that runs like its child, because the clone has only one copy
    /// or is imported with only one.
    pub(super) fn is_single_copy(&self) -> bool {
        let is_one = self.meta.peek("clone-max").is_some_and(|pair| pair.value == "1");
        self.is_clone() && (is_one || self.is_shared_address()) && !self.is_promotable()
    }

    /// The only member of a clone.
    pub(super) fn cloned(&self) -> Option<&Primitive<'a>> {
        self.members.first().filter(|_| self.is_clone() && self.members.len() == 1)
    }
}

impl<'a> Primitive<'a> {
    pub(super) fn id(&self) -> &'a str {
        self.element.id()
    }

    /// Whether the agent is the well-known one of this name, and not a namesake of another provider.
    pub(super) fn is_standard(&self, kinds: &[&str]) -> bool {
        self.is_ocf(kinds) && matches!(self.provider, "heartbeat" | "pacemaker" | "linbit")
    }

    pub(super) fn is_ocf(&self, kinds: &[&str]) -> bool {
        self.class == "ocf" && kinds.contains(&self.kind)
    }
}
