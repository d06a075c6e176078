# Runs the commands of the production page and of a restore, with stand-ins for the machines and services that they name.
# shellcheck shell=bash

manual=$PWD/host/docs
page=$manual/production.md
tests=$PWD/host/deploy/debian/tests
declare -A blocks_run

# Usage: run_in_shell MACHINE COMMANDS
# Runs commands in the shell of machine 1, 2, 3 or 4. The machines share the files of this one, and have a network
# namespace each.
run_in_shell() {
    local machine=$1 commands=$2 network=/run/netns/super-$1
    [ "$machine" != 4 ] || network=/proc/self/ns/net
    nsenter --net="$network" env --chdir /tmp bash -euo pipefail -c "source /tmp/shell-$machine
        $commands
        echo \"cd \$PWD; NODE=\${NODE:-} HOST=\${HOST:-}\" >/tmp/shell-$machine" </dev/null >/tmp/page.log 2>&1
}

# Usage: on MACHINE HEADING [BLOCK]
# Runs an `sh` block of a section of the production page. Nothing but the names is replaced, as the page asks.
on() {
    local machine=$1 heading=$2 block=${3:-1} commands
    commands=$(awk -v heading="## $heading" -v block="$block" '
        /^## / { in_section = $0 == heading }
        /^```/ { in_block = in_section && $0 == "```sh" && ++count == block; next }
        in_block' "$page")
    [ -n "$commands" ]
    commands=${commands//NODE=super-2 HOST=ward2/NODE=super-$machine HOST=ward$machine}
    echo "$SECONDS s, machine $machine: $heading"
    run_in_shell "$machine" "$commands"
    blocks_run[$heading $block]=1
}

# Usage: restore_step MACHINE COMMAND [--yes]
# Runs a command that the pages about restores give, as a line of a block or within a sentence. `--yes` stands for the
# reader's answer to its question.
restore_step() {
    local machine=$1 command=$2 pages=("$manual/restore.md" "$manual/reference/restores.md")
    grep -qxF "$command" "${pages[@]}" || grep -qF "\`$command\`" "${pages[@]}" || return
    echo "$SECONDS s, machine $machine: $command"
    run_in_shell "$machine" "$command ${3:-}"
}

has_run_all_blocks() { [ ${#blocks_run[@]} = "$(grep -c '^```.' "$page")" ]; }

# This namespace routes between the machines. It also has the other services, and Prometheus.
connect_machines() {
    local n unit
    ip address add 10.0.0.4/32 dev lo
    for n in 1 2 3; do
        ip netns add super-$n
        ip link add super-$n up type veth peer name uplink netns super-$n
        ip route add 10.0.0.$n dev super-$n
        ip -netns super-$n -batch - <<END
link set lo up
link set uplink up
address add 10.0.0.$n/32 dev uplink
route add default via 10.0.0.4 dev uplink onlink
END
        for unit in pingward{,-backup,-rejoin}@super-$n; do
            install -D -m 644 /dev/stdin /etc/systemd/system/$unit.service.d/machine.conf \
                <<<$'[Service]\n'NetworkNamespacePath=/run/netns/super-$n
        done
    done
}

prepare_machines() {
    touch /tmp/shell-{1,2,3,4}
    connect_machines
    for n in 1 2 3; do echo "10.0.0.$n ward$n.example.org"; done >>/etc/hosts
    echo 10.0.0.4 {chat,smtp,mirror}.example.org >>/etc/hosts
    unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY SSL_CERT_FILE SSL_CERT_DIR CURL_CA_BUNDLE
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=authority \
        -out /tmp/authority.pem -keyout /tmp/authority.key
    cat /tmp/authority.pem >>/etc/ssl/certs/ca-certificates.crt

    install -D "$tests/certbot" /tmp/certbot/usr/bin/certbot
    install -d /tmp/certbot/DEBIAN
    printf '%s\n' 'Package: certbot' 'Version: 99' 'Architecture: all' 'Maintainer: test' 'Description: stand-in' \
        >/tmp/certbot/DEBIAN/control
    dpkg-deb --build /tmp/certbot
    dpkg --install /tmp/certbot.deb
    for name in chat smtp; do certbot certonly --standalone --domain $name.example.org --deploy-hook true; done
    python3 "$tests/servers.py" 10.0.0.4 >/tmp/messages.log &

    # There is no network for upgrades, and small images of Debian exclude manuals.
    rm -rf /var/lib/apt/lists/*
    echo 'APT::Get::Assume-Yes "true"; DPkg::Options { "--path-include=*"; };' >/etc/apt/apt.conf.d/99test

    # The mirror has a private address, the machine may be busy, and a debug build compiles policies slowly.
    install -d -m 777 /var/cache/compiled-policies
    install -D -m 644 /dev/stdin /etc/systemd/system/pingward@.service.d/test.conf <<'END'
[Service]
Environment=PINGWARD_TEST_CACHE=/var/cache/compiled-policies
ReadWritePaths=/var/cache/compiled-policies
END
    install -d /etc/pingward
    printf '%s\n' "PINGWARD_CHECKS__ALLOW_NETWORKS='[\"10.0.0.4\"]'" |
        tee /etc/pingward/super-{1,2,3}.env
}
