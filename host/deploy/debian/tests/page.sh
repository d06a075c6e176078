# Runs the commands of the production page, with stand-ins for the machines and services that the page names.
# shellcheck shell=bash

page=$PWD/host/docs/production.md
tests=$PWD/host/deploy/debian/tests
declare -A blocks_run

# Usage: on MACHINE HEADING [BLOCK]
# Runs an `sh` block of a section in the shell of machine 1, 2 or 3. The machines share this one, and have an address each.
on() {
    local machine=$1 heading=$2 block=${3:-1} commands
    commands=$(awk -v heading="## $heading" -v block="$block" '
        /^## / { in_section = $0 == heading }
        /^```/ { in_block = in_section && $0 == "```sh" && ++count == block; next }
        in_block' "$page")
    [ -n "$commands" ]
    commands=${commands//0.0.0.0/10.0.0.$machine}
    commands=${commands//NODE=super-2 HOST=ward2/NODE=super-$machine HOST=ward$machine}
    commands=${commands//interval_ms=60000/interval_ms=2000}
    commands=${commands//confirm-restore/confirm-restore --yes}
    echo "$SECONDS s, machine $machine: $heading"
    env --chdir /tmp bash -euo pipefail -c "source /tmp/shell-$machine
        $commands
        echo \"cd \$PWD; NODE=\${NODE:-} HOST=\${HOST:-}\" >/tmp/shell-$machine" </dev/null >/tmp/page.log 2>&1
    blocks_run[$heading $block]=1
}

has_run_all_blocks() { [ ${#blocks_run[@]} = "$(grep -c '^```.' "$page")" ]; }

prepare_machines() {
    touch /tmp/shell-{1,2,3}
    for n in 1 2 3 4; do ip address add 10.0.0.$n/32 dev lo; done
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
