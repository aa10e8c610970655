//! The signals that end the daemon, and what each means.

use crate::happening::{Happening, Tell};
use crm_core::Shutdown;
use tokio::signal::unix::{SignalKind, signal};

/// Tells the event loop of each signal from now on. Tasks of their own wait for them, so a turn of the loop need not ask.
///
/// # Errors
/// The kernel refuses a handler.
pub(crate) fn catch(tell: &Tell) -> std::io::Result<()> {
    for (kind, how) in [
        (SignalKind::terminate(), Shutdown::Leave),
        (SignalKind::interrupt(), Shutdown::Leave),
        (SignalKind::hangup(), Shutdown::Keep),
        (SignalKind::user_defined1(), Shutdown::Keep),
    ] {
        let (mut signals, tell) = (signal(kind)?, tell.clone());
        tokio::task::spawn_local(async move {
            while signals.recv().await.is_some() {
                tell.tell(Happening::Signal(how));
            }
        });
    }
    Ok(())
}
