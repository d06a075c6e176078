"""Delays all packets from and to a TCP port that this network namespace sends or forwards.

Arguments: the port, and the round trip in ms.

The packets take a detour through a tunnel device, because not every kernel has a queue that delays. The process returns
once the detour is set up, and its child relays the packets.
"""

import fcntl
import os
import queue
import struct
import subprocess
import sys
import threading
import time

TUNSETIFF, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
port, one_way_s = int(sys.argv[1]), int(sys.argv[2]) / 2000
tunnel = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tunnel, TUNSETIFF, struct.pack("16sH", b"detour", TUN_WITHOUT_HEADER))
SET_UP = f"""
    ip link set detour up
    ip address add 10.0.0.100/32 dev detour
    sysctl -qw net.ipv4.conf.all.accept_local=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.detour.rp_filter=0
    sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.default.rp_filter=0
    # The kernel forwards no packet whose socket it has found already.
    sysctl -qw net.ipv4.ip_early_demux=0
    ip route add 10.0.0.0/24 dev detour table 100
    ip rule add preference 5 iif detour table local
    ip rule add preference 6 iif detour table main
    ip rule add preference 10 ipproto tcp dport {port} table 100
    ip rule add preference 10 ipproto tcp sport {port} table 100
    ip rule add preference 20 table local
    ip rule delete preference 0
"""
subprocess.run(["sh", "-ec", SET_UP], check=True)
if os.fork():
    sys.exit()

packets: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()


def send() -> None:
    while True:
        due, packet = packets.get()
        time.sleep(max(0.0, due - time.monotonic()))
        os.write(tunnel, packet)


threading.Thread(target=send, daemon=True).start()
while packet := os.read(tunnel, 65536):
    packets.put((time.monotonic() + one_way_s, packet))
