//! Helpers that let the types of the state hash by their meaning. `node/state_hash.rs` says when
//! two states count as the same.

/// Marks an epoch among the values handed over by `write_i128`; it stands in the lower 64 bits. A
/// moment has no mark.
pub const EPOCHS: i128 = 1 << 64;
/// Marks the version of a stamp.
pub const VERSIONS: i128 = 2 << 64;

/// Implements `Hash` by these fields alone.
macro_rules! hash_by {
    ($type:ty: $($field:ident)+) => {
        impl std::hash::Hash for $type {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                $(std::hash::Hash::hash(&self.$field, state);)+
            }
        }
    };
}
pub(crate) use hash_by;
