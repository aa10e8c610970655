//! The parameters that control how a node gets a new copy, and which old data are kept.

use std::ops::RangeInclusive;
use std::path::Path;

use crate::contract::{Failure, Parameters};
use crate::metadata::{Kind, Parameter};

pub(crate) struct CopyOptions<'a> {
    pub(crate) command: Option<&'a str>,
    /// In KiB per second.
    pub(crate) rate: Option<u64>,
    pub(crate) waldir: Option<&'a Path>,
    pub(crate) keep_lost: KeepLost,
}

/// The files that an old primary keeps if it has transactions that no other node has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeepLost {
    /// The data if there is room for them, otherwise the WAL.
    Auto,
    Data,
    Wal,
}

impl<'a> CopyOptions<'a> {
    pub(crate) fn read(parameters: &'a Parameters) -> Result<CopyOptions<'a>, Failure> {
        let rate = |text| {
            parse_rate(text).ok_or_else(|| {
                Failure::configured(format!(
                    "`copy_rate` must be a size from 32KiB to 1GiB, such as 50MB, found {text:?}"
                ))
            })
        };
        let options = CopyOptions {
            command: parameters.text("copy_command").filter(|text| !text.trim().is_empty()),
            rate: parameters.text("copy_rate").map(rate).transpose()?,
            waldir: parameters.text("waldir").map(Path::new),
            keep_lost: match parameters.text("keep_lost") {
                Some("data") => KeepLost::Data,
                Some("wal") => KeepLost::Wal,
                _ => KeepLost::Auto,
            },
        };
        if options.command.is_some() && options.rate.is_some() {
            return Err(Failure::configured(
                "`copy_rate` has no effect on `copy_command`; remove it, and give the command a limit of its own",
            ));
        }
        if let Some((waldir, datadir)) = options.waldir.zip(parameters.text("datadir"))
            && (waldir.starts_with(datadir) || Path::new(datadir).starts_with(waldir))
        {
            return Err(Failure::configured(
                "`waldir` must be a directory of its own, neither inside `datadir` nor above it",
            ));
        }
        Ok(options)
    }
}

pub(crate) fn parameters() -> Vec<Parameter> {
    vec![
        Parameter::new(
            "copy_command",
            Kind::String,
            "Only in a service: a shell command that creates a standby's data in the empty directory $PGDATA, such \
             as `pgbackrest --stanza=main restore`; else pg_basebackup copies the primary",
        ),
        Parameter::new(
            "copy_rate",
            Kind::String,
            "Only in a service: the most that pg_basebackup copies per second, such as 50MB; else there is no limit",
        ),
        Parameter::new(
            "waldir",
            Kind::Path,
            "Only in a service: the directory for the WAL of a new copy; else the one to which this node's pg_wal \
             links, if it is a link",
        ),
        Parameter::new(
            "keep_lost",
            Kind::String,
            "Only in a service: what an old primary keeps of transactions that no other node has: a copy of its \
             `data`, only their `wal`, or with `auto` the data if there is room",
        )
        .values(&["auto", "data", "wal"])
        .default("auto"),
    ]
}

/// The units are those of `max_lag`.
fn parse_rate(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
    let scale: u64 = match unit.trim_start().trim_end_matches("/s") {
        "KB" | "kB" => 1_000,
        "MB" => 1_000_000,
        "GB" => 1_000_000_000,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        _ => return None,
    };
    Some(number.parse::<u64>().ok()?.checked_mul(scale)? >> 10).filter(|rate| RATES.contains(rate))
}

/// The rates that `pg_basebackup` accepts, in KiB per second.
const RATES: RangeInclusive<u64> = 32..=1 << 20;

#[cfg(test)]
mod tests {
    use super::parse_rate;

    #[test]
    fn a_rate_needs_a_unit_and_must_be_one_that_pg_basebackup_accepts() {
        for (text, rate) in [("32KiB", 32), ("50MB", 48_828), ("2 MiB/s", 2048), ("1GiB", 1 << 20)]
        {
            assert_eq!(parse_rate(text), Some(rate), "{text}");
        }
        for text in ["", "100", "MB", "31KiB", "2GB", "-5MB", "5Mb", "99999999999999999999GB"] {
            assert_eq!(parse_rate(text), None, "{text}");
        }
    }
}
