//! The macro `keys!`, and the types of the constants that it declares.

use crate::diff::Effect;
use crate::read::Reader;
use crate::yaml_tree::Entry;

/// A key with a single value. `D` is `()` if it has no fixed default.
pub(crate) struct Key<T, D = fn() -> T> {
    pub(crate) name: &'static str,
    /// Returns `None` after reporting an invalid value.
    pub(crate) read: fn(&mut Reader<'_>, &Entry) -> Option<T>,
    pub(super) default: D,
}

impl<T> Key<T> {
    pub(crate) fn default_value(&self) -> T {
        (self.default)()
    }
}

/// A key with a list of names, which is empty by default.
pub(crate) struct ListKey<T> {
    pub(crate) name: &'static str,
    pub(crate) item: fn(&str) -> T,
}

/// A key whose change the preview shows as `name: old -> new`.
pub(crate) struct PreviewKey<Model = ()> {
    pub(crate) name: &'static str,
    pub(crate) effect: Effect,
    pub(crate) order: u8,
    pub(crate) differs: fn(&Model, &Model) -> bool,
    pub(crate) show: fn(&Model) -> String,
}

/// Declares a module for each section, with a constant for each key. See [`super`] for the syntax.
macro_rules! keys {
    ($(mod $section:ident $title:literal $(for $model:ty)? {$(
        $(#[$description:meta])+
        $id:ident $name:literal
        $(: $type:ty = $read:ident $arguments:tt)?
        $(, list of $item:ty)?
        $(, default $default:expr)?
        $(, preview $effect:ident($($field:ident).+, $show:expr) $(, order $order:literal)?)?;
    )+})+) => {
        $(pub(crate) mod $section {
            use super::*;

            $(constant! {
                $(#[$description])+
                $id $name $(: $type = $read $arguments)? $(list of $item)? $(default $default)?
            })+

            pub(crate) const ALL: &[&str] = &[$($name),+];
            #[allow(dead_code, reason = "some sections are only compared as a whole")]
            pub(crate) const PREVIEW: &[PreviewKey<$($model)?>] = &[$($(PreviewKey {
                name: $name,
                effect: Effect::$effect,
                order: 0 $(+ $order)?,
                differs: |old, new| old.$($field).+ != new.$($field).+,
                show: |model| $show(&model.$($field).+),
            },)?)+];
        })+

        /// Every key that `cluster.yaml` knows, by the part it belongs to; agents add their parameters.
        pub const KEYS: &[(&str, &[&str])] = &[$(($title, $section::ALL)),+];
    };
}

/// The constant of one key: its bare name, a [`ListKey`], or a [`Key`] without or with a default.
macro_rules! constant {
    ($(#[$doc:meta])+ $id:ident $name:literal) => {
        $(#[$doc])+ pub(crate) const $id: &str = $name;
    };
    ($(#[$doc:meta])+ $id:ident $name:literal list of $item:ty) => {
        $(#[$doc])+ pub(crate) const $id: ListKey<$item> =
            ListKey { name: $name, item: |name| name.into() };
    };
    ($(#[$doc:meta])+ $id:ident $name:literal: $type:ty = $read:ident($($arg:expr)?)) => {
        $(#[$doc])+ pub(crate) const $id: Key<$type, ()> =
            Key { name: $name, read: |reader, it| reader.$read(it, $($arg)?), default: () };
    };
    ($(#[$doc:meta])+ $id:ident $name:literal: $type:ty = $read:ident($($arg:expr)?)
        default $value:expr) => {
        $(#[$doc])+ pub(crate) const $id: Key<$type> =
            Key { name: $name, read: |reader, it| reader.$read(it, $($arg)?), default: || $value };
    };
}

pub(super) use {constant, keys};
