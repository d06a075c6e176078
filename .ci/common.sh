# Functions for the scripts of this folder, which source this file in the root of the repository.
# shellcheck shell=bash

repository=$PWD
build_folder=$(realpath -m "${CARGO_TARGET_DIR:-target}")
unpacked=$build_folder/debian
# Cargo sets this too, but not for programs that the scripts start themselves.
export PINGWARD_TEST_CACHE=$build_folder/compiled-policies
export PATH=$PATH:$unpacked/usr/bin:$unpacked/usr/sbin

# Reports that a check cannot run on this machine. The argument says what was not checked, and what to install. If the
# variable CI is set, the script fails: a hosted build must run every check.
skip() {
    if [ -n "${CI:-}" ]; then
        echo "error: $1 (CI is set, so no check may be skipped)" >&2
        exit 1
    fi
    echo "SKIPPED: $1" >&2
}

# Debian's package of Node.js is too old, so `.ci/install` does not install it.
node_hint="install Node.js 26 or newer with npm from https://nodejs.org/en/download"
has_node() { type node npm >/dev/null 2>&1 && [ "$(node --print 'parseInt(process.versions.node)')" -ge 26 ]; }

# Makes a server's program available. Installing Debian's package of that name would start the server, so this function
# only unpacks the package into the build folder. Further arguments are packages that the program needs.
unpack() (
    command -v "$1" >/dev/null && return
    mkdir -p "$unpacked" && cd "$unpacked" || return
    apt-get download "$@" || { apt-get update && apt-get download "$@"; } || return
    for package; do
        dpkg -x "$package"_*.deb . && rm "$package"_*.deb || return
    done
)

# Fails if a checked-in file differs from a fresh one, and names its part of .ci/generate. In the mode `--update`, it
# replaces the file instead. An equal file keeps its time, so that cargo builds nothing again.
compare_generated() {
    local part=$1 fresh=$2 checked_in=$3 mode=$4
    cmp --silent "$fresh" "$checked_in" && return
    if [ "$mode" != --update ]; then
        echo "error: $checked_in is out of date; run: .ci/generate $part" >&2
        return 1
    fi
    cat "$fresh" >"$checked_in" && echo "wrote $checked_in"
}

# Prints the block of code in the reference for policy authors that contains a text.
example() {
    awk -v text="$1" '/^```/ { if (inside && index(block, text)) printf "%s", block; inside = !inside; block = ""; next }
        { block = block $0 "\n" }' "$repository/plugins/reference.md"
}
