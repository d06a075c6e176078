//! The files whose code this process has loaded: their tables for unwinding, and the names of their functions.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;

use framehop::{ExplicitModuleSectionInfo, Module};
use object::read::elf::ElfFile64;
use object::{NativeEndian, Object as _, ObjectSection as _, ObjectSegment as _, ObjectSymbol as _, ReadCache};

/// This path opens the running program also after an upgrade has replaced its file.
const PROGRAM: &str = "/proc/self/exe";
/// The section in which a stripped program keeps its names: the output of `nm -n -S | gzip -n`.
const NAMES_SECTION: &str = ".pingward.names";
const GZIP_HEADER_BYTES: usize = 10;

type Elf<'file> = ElfFile64<'file, NativeEndian, &'file ReadCache<File>>;

/// All executable memory that has a name.
#[derive(Debug)]
pub(super) struct LoadedCode(Vec<Mapping>);

#[derive(Debug)]
struct Mapping {
    addresses: Range<u64>,
    file_offset: u64,
    path: String,
}

impl LoadedCode {
    pub(super) fn of_this_process() -> io::Result<Self> {
        let maps = std::fs::read("/proc/self/maps")?;
        Ok(Self(String::from_utf8_lossy(&maps).lines().filter_map(Mapping::parse).collect()))
    }

    pub(super) fn unwind_tables(&self) -> impl Iterator<Item = Module<Vec<u8>>> {
        self.0.iter().filter_map(|mapping| {
            mapping.read(|elf, base| {
                let range = |name| elf.section_by_name(name).map(|it| it.address()..it.address() + it.size());
                let data = |name| Some(elf.section_by_name(name)?.data().ok()?.to_vec());
                let sections = ExplicitModuleSectionInfo {
                    text_svma: range(".text"),
                    got_svma: range(".got"),
                    eh_frame_svma: range(".eh_frame"),
                    eh_frame: data(".eh_frame"),
                    eh_frame_hdr_svma: range(".eh_frame_hdr"),
                    eh_frame_hdr: data(".eh_frame_hdr"),
                    ..ExplicitModuleSectionInfo::default()
                };
                Module::new(mapping.path.clone(), mapping.addresses.clone(), base, sections)
            })
        })
    }

    /// The function at each address, or its file if that has no names. Code without a file is a compiled policy.
    pub(super) fn names(&self, addresses: &BTreeSet<u64>) -> BTreeMap<u64, String> {
        let mut names: BTreeMap<u64, String> = addresses.iter().map(|at| (*at, "[policy]".into())).collect();
        for mapping in &self.0 {
            let file = mapping.path.rsplit('/').next().unwrap_or_default().trim_matches(['[', ']']);
            names.range_mut(mapping.addresses.clone()).for_each(|(_, name)| *name = format!("[{file}]"));

            mapping.read(|elf, base| {
                for symbol in elf.dynamic_symbols().chain(elf.symbols()).filter(|symbol| symbol.is_definition()) {
                    let start = base.wrapping_add(symbol.address());
                    set_name(&mut names, start, symbol.size(), || symbol.name().ok());
                }
                for (start, size, name) in compressed_names(elf).unwrap_or_default().lines().filter_map(parse_symbol) {
                    set_name(&mut names, base.wrapping_add(start), size, || Some(name));
                }
            });
        }

        names
    }
}

impl Mapping {
    /// Reads a line such as `55d0a000-55d0b000 r-xp 00002000 fe:01 1234   /usr/bin/pingward`.
    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let rights = fields.next()?;
        let offset = fields.next()?;
        let path = fields.nth(2).map(str::trim).filter(|path| rights.contains('x') && !path.is_empty())?;
        Some(Self { addresses: hex(start)?..hex(end)?, file_offset: hex(offset)?, path: path.into() })
    }

    /// Calls `read` with the file, and with the number that turns the file's addresses into those of this process.
    fn read<T>(&self, read: impl FnOnce(&Elf<'_>, u64) -> T) -> Option<T> {
        let is_program = self.addresses.contains(&((hex as *const ()).addr() as u64));
        let path = Some(Path::new(if is_program { PROGRAM } else { &self.path })).filter(|path| path.is_absolute())?;
        let file = ReadCache::new(File::open(path).ok()?);
        let elf = Elf::parse(&file).ok()?;

        // Neighbouring segments can share a page, so the middle of the mapping identifies its segment.
        let middle = self.file_offset + (self.addresses.end - self.addresses.start) / 2;
        let segment = elf.segments().filter(|segment| segment.file_range().0 <= middle).last()?;
        let start_in_file = (segment.address() + self.file_offset).wrapping_sub(segment.file_range().0);
        Some(read(&elf, self.addresses.start.wrapping_sub(start_in_file)))
    }
}

/// Names the addresses within a function. `symbol` is called only if there are any, because it reads from the file.
fn set_name<'a>(names: &mut BTreeMap<u64, String>, start: u64, size: u64, symbol: impl Fn() -> Option<&'a str>) {
    for (_, name) in names.range_mut(start..start.saturating_add(size)) {
        if let Some(symbol) = symbol() {
            *name = without_type_arguments(&format!("{:#}", rustc_demangle::demangle(symbol)));
        }
    }
}

/// Type arguments can make a name thousands of characters long. The brackets of `<Type as Trait>` stay.
pub(super) fn without_type_arguments(name: &str) -> String {
    let mut short = String::new();
    let mut depth = 0_usize;
    for c in name.replace("->", "").replace("::<impl", "::{impl}<").replace("::<", "<").chars() {
        match c {
            '<' if depth > 0 || short.ends_with(|last: char| last.is_alphanumeric() || last == '}') => depth += 1,
            '>' if depth > 0 => depth -= 1,
            _ if depth == 0 => short.push(c),
            _ => {}
        }
    }
    short
}

fn compressed_names(elf: &Elf<'_>) -> Option<String> {
    let deflated = elf.section_by_name(NAMES_SECTION)?.data().ok()?.get(GZIP_HEADER_BYTES..)?;
    String::from_utf8(miniz_oxide::inflate::decompress_to_vec(deflated).ok()?).ok()
}

/// Reads address, size and name from a line of `nm`.
fn parse_symbol(line: &str) -> Option<(u64, u64, &str)> {
    let mut fields = line.splitn(4, ' ');
    Some((hex(fields.next()?)?, hex(fields.next()?)?, fields.nth(1)?))
}

fn hex(digits: &str) -> Option<u64> {
    u64::from_str_radix(digits, 16).ok()
}
