//! The tables that the dump of a whole server would not copy exactly.
//!
//! Tables outside InnoDB have no snapshot, and `mariadb-dump` rounds `FLOAT` columns to six digits.
//! So these tables get dumps of their own. Writes to them wait until each is read or has a snapshot,
//! and the main dump has its snapshot too.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::process::Command;
use std::thread::{self, JoinHandle};

use super::helper::{Helper, cut_off};
use super::queries::identifier;
use crate::contract::{Failure, Outcome};

/// Lists them, the smallest first, as `DATABASE.TABLE.IS_INNODB.EXACT_ROWS` in hexadecimal.
pub(super) const QUERY: &str = "SET sql_mode = '', group_concat_max_len = 1 << 26; \
    SELECT GROUP_CONCAT(CONCAT_WS('.', HEX(t.db), HEX(t.name), engine = 'InnoDB', HEX(CONCAT(list, \
        IF(is_versioned AND NOT has_period, ', row_start, row_end', ''), \
        ' FROM `', REPLACE(t.name, '`', '``'), '`', IF(is_versioned, ' FOR SYSTEM_TIME ALL', '')))) \
        ORDER BY bytes) AS special \
    FROM (SELECT DISTINCT table_schema AS db, table_name AS name, engine, data_length AS bytes, \
        table_type = 'SYSTEM VERSIONED' AS is_versioned FROM information_schema.tables \
        WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE') AND table_schema NOT IN \
        ('information_schema', 'performance_schema', 'mysql', 'sys')) AS t \
    LEFT JOIN (SELECT MD5(CONCAT(HEX(table_schema), '.', HEX(table_name))) AS id, \
        SUM(generation_expression <=> 'ROW START') AS has_period, \
        GROUP_CONCAT(IF(data_type = 'float', 'CAST(`', '`'), REPLACE(column_name, '`', '``'), \
            IF(data_type = 'float', '` AS DOUBLE)', '`') ORDER BY ordinal_position) AS list \
        FROM information_schema.columns GROUP BY id HAVING SUM(data_type = 'float')) AS c \
    ON id = MD5(CONCAT(HEX(t.db), '.', HEX(t.name))) \
    WHERE engine <> 'InnoDB' OR list IS NOT NULL";
/// This many of the largest tables are still being read when the writes go on.
const PARALLEL_DUMPS: usize = 8;

pub(super) struct SpecialTable {
    pub(super) database: String,
    pub(super) name: String,
    pub(super) has_snapshot: bool,
    /// The columns and the source of a query that reads each `FLOAT` as a `DOUBLE`.
    exact_rows: Option<String>,
}

impl SpecialTable {
    /// Reads the result of [`QUERY`].
    pub(super) fn all_in(list: &str) -> Vec<SpecialTable> {
        let table = |entry: &str| {
            let mut parts = entry.split('.');
            let (database, name) = (from_hex(parts.next()?), from_hex(parts.next()?));
            let has_snapshot = parts.next()? == "1";
            Some(SpecialTable {
                database,
                name,
                has_snapshot,
                exact_rows: parts.next().map(from_hex),
            })
        };
        list.split(',').filter_map(table).collect()
    }
}

/// The dumps of these tables, which are kept in files until the main dump has been loaded.
pub(super) struct Spool {
    finished: File,
    running: VecDeque<JoinHandle<Result<File, Failure>>>,
}

impl Spool {
    /// Returns once the tables may change again. `new_file` makes an empty file without a name.
    pub(super) fn begin(
        tables: &[SpecialTable],
        dump_command: impl Fn() -> Result<Command, Failure>,
        new_file: impl Fn() -> Result<File, Failure>,
    ) -> Result<Spool, Failure> {
        let mut spool = Spool { finished: new_file()?, running: VecDeque::new() };
        for table in tables {
            let mut command = dump_command()?;
            // The tool has no option for the columns, but a union takes the wider type.
            command
                .args(table.exact_rows.iter().map(|it| format!("--where=0 UNION ALL SELECT {it}")));
            let mut dump = Helper::spawn(command.args(["--", &table.database, &table.name]))?;
            let (mut lines, mut file) = (BufReader::new(dump.output()?), new_file()?);

            // The snapshot is taken before the table is printed.
            let mut line = format!("USE {};\n", identifier(&table.database)).into_bytes();
            while !line.is_empty() {
                file.write_all(&line).map_err(cut_off)?;
                if table.has_snapshot && line.starts_with(b"CREATE TABLE") {
                    break;
                }
                line.clear();
                lines.read_until(b'\n', &mut line).map_err(cut_off)?;
            }

            let read_rest = move || {
                io::copy(&mut lines, &mut file).map_err(cut_off)?;
                dump.finish().map(|()| file)
            };
            let thread = thread::Builder::new().spawn(read_rest);
            spool
                .running
                .push_back(thread.map_err(|it| Failure::system("cannot start a thread", &it))?);
            spool.wait_until(PARALLEL_DUMPS)?;
        }
        Ok(spool)
    }

    fn wait_until(&mut self, running: usize) -> Outcome {
        while self.running.len() > running
            && let Some(thread) = self.running.pop_front()
        {
            let mut file = thread.join().map_err(|_| Failure::generic("a dump was lost"))??;
            file.rewind()
                .and_then(|()| io::copy(&mut file, &mut self.finished))
                .map_err(cut_off)?;
        }
        Ok(())
    }

    /// Each dump replaces the empty table of the main dump, and creates its triggers last.
    pub(super) fn send(mut self, input: &mut impl Write, mut sent: impl FnMut(usize)) -> Outcome {
        self.wait_until(0)?;
        self.finished.rewind().map_err(cut_off)?;
        let mut buffer = vec![0; 1 << 16];
        loop {
            match self.finished.read(&mut buffer).map_err(cut_off)? {
                0 => return Ok(()),
                bytes => {
                    input.write_all(&buffer[..bytes]).map(|()| sent(bytes)).map_err(cut_off)?
                }
            }
        }
    }
}

fn from_hex(text: &str) -> String {
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    String::from_utf8_lossy(&Vec::from_iter(text.as_bytes().chunks(2).filter_map(byte)))
        .into_owned()
}
