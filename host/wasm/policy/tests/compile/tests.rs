use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use guests::{BAN_STRIKES, REWARD_FLAT, bombs, judge, limits, valid_guest};
use kernel::model::policies::Slot;
use policy::{Admitted, Child, CompileLimits, Compiler, Engine, EngineOptions, Findings, admit};
use test_support::seeds;

use crate::COMPILE;

macro_rules! all {
    ($($name:ident),* $(,)?) => { pub const ALL: &[(&str, fn())] = &[$((stringify!($name), $name)),*]; };
}
all![
    code_of_a_child_gives_the_same_results,
    child_reports_the_same_errors,
    limits_apply_before_the_component_is_read,
    the_priority_is_lowered_only_on_request,
    compile_command_prints_an_error_when_a_user_runs_it,
    broken_compiler_causes_a_finding_and_leaves_no_process,
    expensive_components_stop_at_each_limit,
    unusual_components_never_crash_the_compiler,
];

/// High limits, so that tests pass on slow machines. Tests of a limit lower it.
const AMPLE: CompileLimits = CompileLimits {
    memory_bytes: 1 << 30,
    cpu_s: 60,
    wall: Duration::from_secs(600),
    threads: 1,
    has_low_priority: true,
};

/// Builds a component. The large ones take seconds.
type Build = fn() -> Vec<u8>;

fn this_program(limits: CompileLimits) -> Child {
    Child { program: std::env::current_exe().unwrap(), arguments: vec![COMPILE.into()], limits }
}

fn engine(child: Child) -> Engine {
    Engine::with(EngineOptions { compiler: Compiler::Child(child), ..EngineOptions::default() }).unwrap()
}

fn admitted(engine: &Engine, bytes: &[u8]) -> Result<Admitted, Findings> {
    admit(engine, Slot::Ban, bytes, "{}", &limits())
}

#[track_caller]
fn assert_rejected(engine: &Engine, bytes: &[u8], check: &str, words: &str) {
    let findings = admitted(engine, bytes).expect_err("it was admitted");
    assert_eq!(findings.0.len(), 1, "{findings}");
    assert_eq!(findings.0[0].check, check, "{findings}");
    assert!(findings.to_string().contains(words), "{findings}\nlacks: {words}");
}

/// Child processes that still run or were not reaped.
fn children() -> Vec<String> {
    let ours = std::process::id().to_string();
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let stats = processes.filter_map(|entry| std::fs::read_to_string(entry.path().join("stat")).ok());
    // In `stat`, the state and the parent's id follow the name in brackets. The name may contain spaces.
    let parent = |stat: &str| stat.rsplit(')').next()?.split_whitespace().nth(1).map(str::to_owned);
    stats.filter(|stat| parent(stat).as_ref() == Some(&ours)).collect()
}

/// Peak memory of this process, kB.
fn peak_kb() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

fn code_of_a_child_gives_the_same_results() {
    let child = engine(this_program(AMPLE));
    let here = Engine::new().unwrap();
    let theirs = admitted(&child, BAN_STRIKES).unwrap();
    let ours = admitted(&here, BAN_STRIKES).unwrap();
    assert_eq!((theirs.digest, &theirs.description), (ours.digest, &ours.description));
    assert_eq!(judge(&theirs.policy, "{}").unwrap(), judge(&ours.policy, "{}").unwrap());

    let threads = engine(this_program(CompileLimits { threads: 3, ..AMPLE }));
    assert!(admit(&threads, Slot::Reward, REWARD_FLAT, "{}", &limits()).is_ok());
    assert_eq!(children(), Vec::<String>::new());
}

fn child_reports_the_same_errors() {
    let child = engine(this_program(AMPLE));
    let here = Engine::new().unwrap();
    let mut flipped = BAN_STRIKES.to_vec();
    flipped[BAN_STRIKES.len() / 2] ^= 0xff;
    let mut many_memories = valid_guest();
    many_memories.more = "(memory 1)".repeat(5);

    let cheapest_first = [&BAN_STRIKES[..BAN_STRIKES.len() / 2], &many_memories.build(), &flipped, REWARD_FLAT];
    for bytes in cheapest_first.into_iter().take(seeds(2, usize::MAX, usize::MAX)) {
        let theirs = admitted(&child, bytes).unwrap_err();
        let ours = admitted(&here, bytes).unwrap_err();
        assert_eq!(theirs.to_string(), ours.to_string());
    }
}

fn limits_apply_before_the_component_is_read() {
    // A file descriptor that a child process inherits.
    let (left_open, _) = std::io::pipe().unwrap();
    rustix::io::fcntl_setfd(&left_open, rustix::io::FdFlags::empty()).unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    let command = command.arg(COMPILE).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut process = command.spawn().unwrap();

    // A request without its component: magic, seconds, bytes of address space, length.
    let mut pipe = process.stdin.take().unwrap();
    let head = [b"PWQ1".as_slice(), &7_u32.to_le_bytes(), &(2_u64 << 30).to_le_bytes(), &100_u32.to_le_bytes()];
    pipe.write_all(&head.concat()).unwrap();

    let proc_path = |file: &str| PathBuf::from(format!("/proc/{}/{file}", process.id()));
    let line = |limits: &str, name: &str| -> Vec<String> {
        let line = limits.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        line.split_whitespace().take(2).map(str::to_owned).collect()
    };

    let deadline = Instant::now() + Duration::from_secs(60);
    let limits = loop {
        let limits = std::fs::read_to_string(proc_path("limits")).unwrap();
        // This limit is set last.
        if line(&limits, "Max address space") == ["2147483648", "2147483648"] {
            break limits;
        }
        assert!(Instant::now() < deadline, "{limits}");
        std::thread::yield_now();
    };

    assert_eq!(line(&limits, "Max cpu time"), ["7", "8"]);
    assert_eq!(line(&limits, "Max core file size"), ["0", "0"]);
    assert_eq!(line(&limits, "Max file size"), ["0", "0"]);
    assert_eq!(line(&limits, "Max open files"), ["3", "3"]);

    let open: Vec<_> = std::fs::read_dir(proc_path("fd")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(open.len(), 3, "{open:?}");
    assert_eq!(std::fs::read_to_string(proc_path("oom_score_adj")).unwrap().trim(), "1000");
    let stat = std::fs::read_to_string(proc_path("stat")).unwrap();
    let nice: i32 = stat.rsplit(')').next().unwrap().split_whitespace().nth(16).unwrap().parse().unwrap();
    assert!(nice >= 10, "{stat}");

    drop(pipe);
    process.wait().unwrap();
}

fn the_priority_is_lowered_only_on_request() {
    // The shell notes the compiler's priority after the first byte of its answer, while the rest still fills the pipe.
    let script = r#"exec 3<&0; mkfifo "$2"; "$0" "$1" <&3 >"$2" &
        { dd bs=1 count=1 of="$2.first"; cut -d' ' -f19 /proc/$!/stat >"$2.nice"; cat "$2.first" -; } <"$2""#;
    let own = rustix::process::getpriority_process(None).unwrap();

    for (has_low_priority, expected) in [(true, (own + 10).min(19)), (false, own)] {
        let folder = tempfile::tempdir().unwrap();
        let program = std::env::current_exe().unwrap();
        let answer = folder.path().join("answer");
        let arguments = vec!["-c".into(), script.into(), program.into(), COMPILE.into(), answer.into()];
        let limits = CompileLimits { has_low_priority, ..AMPLE };
        admitted(&engine(Child { program: "/bin/sh".into(), arguments, limits }), BAN_STRIKES).unwrap();

        let nice = std::fs::read_to_string(folder.path().join("answer.nice")).unwrap();
        assert_eq!(nice.trim(), expected.to_string());
    }
}

fn compile_command_prints_an_error_when_a_user_runs_it() {
    let output = Command::new(std::env::current_exe().unwrap()).arg(COMPILE).stdin(Stdio::null()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(text.ends_with("this command is internal: only a node can start it"), "{text}");
}

fn broken_compiler_causes_a_finding_and_leaves_no_process() {
    let wall = Duration::from_millis(300);
    let program = |program: &str, arguments: &[&str], wall| {
        let arguments = arguments.iter().map(Into::into).collect();
        engine(Child { program: program.into(), arguments, limits: CompileLimits { wall, ..AMPLE } })
    };
    let sh = |script: &str, wall| program("/bin/sh", &["-c", script], wall);

    assert_rejected(
        &program("/no/such/program", &[], AMPLE.wall),
        BAN_STRIKES,
        "compile",
        "cannot start /no/such/program",
    );
    assert_rejected(&sh("exec sleep 1000", wall), BAN_STRIKES, "compile", "timed out after 0.3 s");
    // The pipe stays open in another process of the group.
    assert_rejected(&sh("sleep 1000 & sleep 1000", wall), BAN_STRIKES, "compile", "timed out after 0.3 s");

    assert_rejected(&sh("exec cat", AMPLE.wall), BAN_STRIKES, "compile", "it sent an invalid answer");
    assert_rejected(&sh("exec cat /dev/zero", AMPLE.wall), BAN_STRIKES, "compile", "it sent an invalid answer");
    assert_rejected(
        &sh("echo mind the gap >&2; exit 3", AMPLE.wall),
        BAN_STRIKES,
        "compile",
        "exit status: 3: mind the gap",
    );
    assert_rejected(&sh("cat /dev/zero >&2", wall), BAN_STRIKES, "compile", "timed out after 0.3 s");
    assert_rejected(
        &sh("exec sleep 1000 >&2", AMPLE.wall),
        BAN_STRIKES,
        "compile",
        "it sent no answer, and did not exit",
    );

    assert_rejected(&sh("kill -9 $$", AMPLE.wall), BAN_STRIKES, "compile", "signal: 9 (SIGKILL), probably because");
    assert_rejected(&sh("kill -XCPU $$", AMPLE.wall), BAN_STRIKES, "compile", "more than 60 s of processor time");
    assert_rejected(
        &sh(r#"printf 'PWA1\0\377\377\377\377\377\377\377\0'; exec cat /dev/zero"#, AMPLE.wall),
        BAN_STRIKES,
        "compile",
        "its machine code has 72057594037927935 bytes; the limit is 268435456",
    );

    // The child's environment contains only the limits of threads and memory, and variables that the shell adds.
    assert_rejected(
        &sh(
            "env | grep -v -e ^RAYON_NUM_THREADS=1$ -e ^MIMALLOC_ARENA_RESERVE=32M$ -e ^PWD= -e ^SHLVL= -e ^_= >&2; exit 4",
            AMPLE.wall,
        ),
        BAN_STRIKES,
        "compile",
        "it sent no answer: exit status: 4;",
    );
    assert_eq!(children(), Vec::<String>::new());
}

fn expensive_components_stop_at_each_limit() {
    // An unoptimised compiler can need over a minute to fill this memory, and no other limit may stop it first.
    let memory = CompileLimits { memory_bytes: 300 << 20, cpu_s: 900, wall: Duration::from_secs(1_800), ..AMPLE };
    let cpu = CompileLimits { cpu_s: 1, memory_bytes: 4 << 30, ..AMPLE };
    let wall = CompileLimits { wall: Duration::from_millis(500), ..cpu };
    let memory = engine(this_program(memory));
    let cpu = engine(this_program(cpu));
    let wall = engine(this_program(wall));

    let ready = admitted(&engine(this_program(AMPLE)), &valid_guest().build()).unwrap();
    let before = peak_kb();
    let cheapest_first: [(_, Build); _] = [
        ("loops of variables", || bombs::loops_of_variables(1_000, 40_000)),
        ("tables of jumps", || bombs::tables_of_jumps(1_000, 1_500)),
        ("one huge function", || bombs::one_huge_function(400_000)),
        ("many functions", || bombs::many_functions(600_000)),
    ];
    for (name, build) in cheapest_first.into_iter().take(seeds(1, usize::MAX, usize::MAX)) {
        let bytes = build();
        assert!(bytes.len() <= bombs::MAX_BYTES, "{name}");

        let start = Instant::now();
        let over_limit = |limit: &str| format!("compiling it needs more than {limit}, which is the limit; use fewer");
        assert_rejected(&memory, &bytes, "compile", &over_limit("300 MiB of memory"));
        let memory_time = start.elapsed();
        assert_rejected(&cpu, &bytes, "compile", &over_limit("1 s of processor time"));
        assert_rejected(&wall, &bytes, "compile", "compiling it timed out after 0.5 s; use fewer");
        println!("  {name}: {} bytes; {memory_time:?} for 300 MiB, {:?} in all", bytes.len(), start.elapsed());
    }

    // The child processes needed at least 300 MiB each, but this process must not grow with them.
    let grown = peak_kb() - before;
    assert!(grown < 100 << 10, "{grown} kB");
    assert_eq!(children(), Vec::<String>::new());
    assert!(judge(&ready.policy, "{}").is_ok());
}

fn unusual_components_never_crash_the_compiler() {
    let engine = engine(this_program(AMPLE));
    let world = "it does not export `pingward:policy/ban`";
    let mut wrong = Vec::new();
    let cheapest_first: [(_, Build, _, _); _] = [
        ("ten nested", || bombs::nested_components(10), "world", world),
        ("types that double", || bombs::types_that_double(40), "decode", "type size"),
        ("nested up to the limit", || bombs::nested_components(990), "world", world),
        ("many types", || bombs::many_types(200_000), "world", world),
        ("many imports", || bombs::many_imports(50_000), "resources", "it exceeds a limit for policies"),
        ("many exports", || bombs::many_exports(300_000), "world", world),
        ("many functions", || bombs::many_functions(2_000), "world", world),
        ("deeply nested", || bombs::nested_components(100_000), "decode", "count exceeds limit"),
    ];

    for (name, build, check, words) in cheapest_first.into_iter().take(seeds(5, usize::MAX, usize::MAX)) {
        let bytes = build();
        assert!(bytes.len() <= bombs::MAX_BYTES, "{name}");
        let start = Instant::now();
        let findings = admitted(&engine, &bytes).expect_err(name);
        println!("  {name}: {} bytes, {:?}", bytes.len(), start.elapsed());
        if findings.0[0].check != check || !findings.to_string().contains(words) {
            wrong.push(format!("{name}: {findings}"));
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(admitted(&engine, &valid_guest().build()).is_ok());
}
