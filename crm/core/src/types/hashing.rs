//! Helpers that let the types of the state hash by their meaning. `node/state_hash.rs` says when
//! two states count as the same.

/// Marks an epoch among the values handed over by `write_i128`; it stands in the lower 64 bits. A
/// moment has no mark.
pub const EPOCHS: i128 = 1 << 64;
/// Marks the version of a stamp.
pub const VERSIONS: i128 = 2 << 64;

/// Implements `Hash` by the first list of fields. All others must follow `without`, so that a new
/// field forces a decision.
macro_rules! hash_by {
    ($type:ty: $($field:ident)+ $(; without $($omitted:ident)+)?) => {
        impl std::hash::Hash for $type {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                let Self { $($field,)+ $($($omitted: _,)+)? } = self;
                $(std::hash::Hash::hash($field, state);)+
            }
        }
    };
}
pub(crate) use hash_by;
