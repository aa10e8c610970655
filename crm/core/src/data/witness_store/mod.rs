//! The value that a witness keeps in etcd or S3, and the requests that read and write it.

mod io;
mod report;
mod value;

pub use io::{StoreAction, StoreAnswer, StoreFailure, StoreFault, StoreRequest, StoreVersion};
pub use report::{StoreReport, StoreWrite};
pub use value::StoreValue;
