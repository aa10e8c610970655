//! The terminal as ratatui's backend, in raw mode and on the alternate screen until it is dropped.

use nix::sys::termios::{self, SetArg};
use ratatui_core::backend::{Backend, ClearType, WindowSize};
use ratatui_core::buffer::Cell;
use ratatui_core::layout::{Position, Size};
use ratatui_core::style::{Color, Modifier};
use std::io::{self, BufWriter, Stdout, Write};
use std::sync::Mutex;
use termion::raw::{IntoRawMode, RawTerminal};
use termion::{clear, color, cursor, screen, style};

/// For a terminal that reports no size, such as a serial console.
const DEFAULT_SIZE: Size = Size::new(80, 24);

pub(super) struct Tty(BufWriter<RawTerminal<Stdout>>);

impl Tty {
    pub(super) fn open() -> io::Result<Tty> {
        restore_on_panic()?;
        let mut tty = Tty(BufWriter::new(io::stdout().into_raw_mode()?));
        write!(tty.0, "{}{}{}", screen::ToAlternateScreen, clear::All, cursor::Hide)?;
        Ok(tty)
    }

    /// Only the styles that `crm top` uses.
    fn set_style(&mut self, cell: &Cell) -> io::Result<()> {
        let colour = match cell.fg {
            Color::Red => color::Red.fg_str(),
            Color::Green => color::Green.fg_str(),
            Color::Yellow => color::Yellow.fg_str(),
            _ => "",
        };
        write!(self.0, "{}{colour}", style::Reset)?;
        let modifiers: [(Modifier, &str); 3] = [
            (Modifier::BOLD, style::Bold.as_ref()),
            (Modifier::DIM, style::Faint.as_ref()),
            (Modifier::REVERSED, style::Invert.as_ref()),
        ];
        let mut set = modifiers.into_iter().filter(|(it, _)| cell.modifier.contains(*it));
        set.try_for_each(|(_, code)| self.0.write_all(code.as_bytes()))
    }
}

/// A release build aborts on a panic, and drops nothing.
fn restore_on_panic() -> io::Result<()> {
    let settings = Mutex::new(termios::tcgetattr(io::stdout())?);
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let _ = leave_screen(&mut io::stdout());
        if let Ok(settings) = settings.lock() {
            let _ = termios::tcsetattr(io::stdout(), SetArg::TCSANOW, &settings);
        }
        report(panic);
    }));
    Ok(())
}

fn leave_screen(terminal: &mut impl Write) -> io::Result<()> {
    write!(terminal, "{}{}{}", style::Reset, cursor::Show, screen::ToMainScreen)?;
    terminal.flush()
}

impl Drop for Tty {
    fn drop(&mut self) {
        let _ = leave_screen(&mut self.0);
    }
}

impl Backend for Tty {
    type Error = io::Error;

    fn draw<'a, I: Iterator<Item = (u16, u16, &'a Cell)>>(&mut self, cells: I) -> io::Result<()> {
        let (mut next, mut last_style) = (None, None);
        for (x, y, cell) in cells {
            if next.replace((x.saturating_add(1), y)) != Some((x, y)) {
                self.set_cursor_position((x, y))?;
            }
            if last_style.replace(cell.style()) != Some(cell.style()) {
                self.set_style(cell)?;
            }
            self.0.write_all(cell.symbol().as_bytes())?;
        }
        write!(self.0, "{}", style::Reset)
    }

    fn hide_cursor(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// The cursor stays hidden until the drop.
    fn show_cursor(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Only needed for views that share the screen with the shell.
    fn get_cursor_position(&mut self) -> io::Result<Position> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn set_cursor_position<P: Into<Position>>(&mut self, position: P) -> io::Result<()> {
        let Position { x, y } = position.into();
        write!(self.0, "{}", cursor::Goto(x.saturating_add(1), y.saturating_add(1)))
    }

    fn clear(&mut self) -> io::Result<()> {
        write!(self.0, "{}", clear::All)
    }

    fn clear_region(&mut self, region: ClearType) -> io::Result<()> {
        match region {
            ClearType::All => self.clear(),
            _ => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    fn size(&self) -> io::Result<Size> {
        let size =
            termion::terminal_size().ok().filter(|(width, height)| *width > 0 && *height > 0);
        Ok(size.map_or(DEFAULT_SIZE, Size::from))
    }

    fn window_size(&mut self) -> io::Result<WindowSize> {
        Ok(WindowSize { columns_rows: self.size()?, pixels: Size::default() })
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
