//! Runs a shell or a test in a network namespace of its own.

use std::process::Command;

use super::find_program;

/// A command that runs `program` in a new network namespace, which has only loopback; `None` if the machine does not
/// allow that. `options` are further options of `unshare`.
pub fn in_network_namespace(options: &[&str], program: &str) -> Option<Command> {
    let command = |arguments: &str| {
        let mut command = Command::new("unshare");
        command.arg("-rn").args(options).args([
            "sh",
            "-c",
            &format!("ip link set lo up && exec {program} {arguments}"),
        ]);
        command
    };
    // Without input, a shell ends at once.
    command("</dev/null").output().is_ok_and(|done| done.status.success()).then(|| command(""))
}

/// Runs the calling test again in new namespaces, where the shell commands `network` precede its `body`.
pub fn in_own_network(network: &str, body: impl FnOnce()) {
    const ENTERED: &str = "TEST_HAS_OWN_NETWORK";
    if std::env::var_os(ENTERED).is_some() {
        return body();
    }

    let shell = find_program(&["tc"]).and_then(|_| in_network_namespace(&["--mount"], "sh -e"));
    let Some(mut shell) = shell else {
        return test_support::skip("a network of its own needs iproute2, and the right to create namespaces");
    };

    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("script");
    let name = std::thread::current().name().unwrap().to_string();
    let preparation = "PATH=$PATH:/usr/sbin; mount -t tmpfs tmpfs /run";
    std::fs::write(&script, format!("{preparation}\n{network}\nexec \"$TESTS\" --exact {name}\n")).unwrap();

    shell.env(ENTERED, "1").env("TESTS", std::env::current_exe().unwrap()).stdin(std::fs::File::open(script).unwrap());
    let output = shell.output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(printed.contains("ok. 1 passed"), "{printed}");
}
