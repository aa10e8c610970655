//! The positions of nodes and groups. Each has its own type, and fits only its own tables.

use crm_collections::SortedMap;
use std::marker::PhantomData;
use std::ops::{Index, IndexMut};

pub(super) trait Position: Copy {
    fn at(number: usize) -> Self;
    fn number(self) -> usize;
}

macro_rules! positions {
    ($($name:ident $table:ident),+) => {$(
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) struct $name(usize);

        pub(super) type $table<T> = Table<$name, T>;

        impl Position for $name {
            fn at(number: usize) -> Self {
                $name(number)
            }

            fn number(self) -> usize {
                self.0
            }
        }
    )+};
}

positions!(NodeIndex PerNode, GroupIndex PerGroup);

/// A node for some of the groups.
pub(super) type Places = SortedMap<GroupIndex, NodeIndex>;

/// One value for each node or group.
#[derive(Clone)]
pub(super) struct Table<I, T>(Vec<T>, PhantomData<I>);

impl<I: Position, T> Table<I, T> {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn indices(&self) -> impl Iterator<Item = I> + use<I, T> {
        (0..self.0.len()).map(I::at)
    }

    pub(super) fn indexed(&self) -> impl Iterator<Item = (I, &T)> {
        self.indices().zip(&self.0)
    }

    /// A table of the same length, with this value in each place.
    pub(super) fn each<U: Clone>(&self, value: U) -> Table<I, U> {
        Table(vec![value; self.len()], PhantomData)
    }
}

impl<I, T> FromIterator<T> for Table<I, T> {
    fn from_iter<A: IntoIterator<Item = T>>(values: A) -> Self {
        Table(Vec::from_iter(values), PhantomData)
    }
}

impl<I: Position, T> Index<I> for Table<I, T> {
    type Output = T;

    fn index(&self, at: I) -> &T {
        &self.0[at.number()]
    }
}

impl<I: Position, T> IndexMut<I> for Table<I, T> {
    fn index_mut(&mut self, at: I) -> &mut T {
        &mut self.0[at.number()]
    }
}
