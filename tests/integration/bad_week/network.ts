/** This module puts a distance between the machines, and checks what their connections are really like. */

import { assert, assertMatch } from "@std/assert";
import { compileWire, nameOf } from "../../../tools/bench/production/network.ts";
import type { Harness } from "../../../tools/harness/harness.ts";
import type { Site } from "../restic/site.ts";
import { type Machine, PORT } from "./machines.ts";
import { AS_USER } from "./operator.ts";

const ROUND_TRIP_MS = 2;
/** The wire may deliver a packet slightly early, and needs some time itself. */
const TOLERATED_MS = { least: 1.9, most: 3 };

/**
 * Every packet to or from a server's port leaves the loopback device for the wire, which returns it
 * through the device of its destination. The application is thus as far away as the other servers.
 */
export async function delayPackets(harness: Harness, site: Site, machines: number): Promise<void> {
  const wire = harness.startCommand(await compileWire(harness, machines));
  await wire.write(`${ROUND_TRIP_MS}\n`);
  await wire.line("stdout", /./);
  for (const warning of wire.lines("stderr")) console.log(warning);
  await site.run(
    `for device in ${Array.from({ length: machines }, (_, at) => nameOf(at)).join(" ")}; do
      for setting in route_localnet=1 accept_local=1 rp_filter=0; do
        echo \${setting#*=} | tee /proc/sys/net/ipv4/conf/{all,$device}/\${setting%=*}
      done
      ip link set $device mtu 9000 txqueuelen 4096 up
    done
    ip link set lo mtu 9000
    tc qdisc add dev lo clsact
    for end in sport dport; do
      tc filter add dev lo egress protocol ip u32 match ip $end ${PORT} 0xffff \
        action mirred egress redirect dev ${nameOf(0)}
    done`,
  );
}

/** Reads what the kernel has measured on the connections that the servers have opened to each other. */
export async function measureRoundTrip(site: Site, machines: Machine[]): Promise<string> {
  const sockets = await site.run(`ss -HOtinp state established dport = :${PORT}`);
  const links = sockets.split("\n").filter((line) =>
    machines.some(({ server, host }) =>
      line.includes(`pid=${server.pid},`) && !line.includes(` ${host}:${PORT} `)
    )
  );
  assert(links.length >= machines.length, `the servers have too few connections: ${sockets}`);
  const sorted = (pattern: RegExp) =>
    links.map((line) => Number(pattern.exec(line)![1])).sort((one, other) => one - other);
  const [[leastMs], recentMs] = [sorted(/ minrtt:([\d.]+)/), sorted(/ rtt:([\d.]+)/)];
  const text = `The round trip on ${links.length} connections between the servers is at least ` +
    `${leastMs.toFixed(2)} ms. Under load and with delayed acknowledgements, its median is ` +
    `${recentMs[recentMs.length >> 1].toFixed(1)} ms.`;
  assert(leastMs >= TOLERATED_MS.least && leastMs <= TOLERATED_MS.most, text);
  return text;
}

export async function requireLogin(site: Site): Promise<string> {
  const list = (changes, succeeds = false) =>
    site.run("trilog topic list", { ...AS_USER, ...changes }, succeeds);
  await list({}, true);
  assertMatch(await list({ TRILOG_TLS_CA: "" }), /TLS/);
  assertMatch(await list({ TRILOG_PASSWORD_FILE: "shop.password" }), /\(unauthorized\)/);
  return "The servers refuse a client without TLS, and a user with a wrong password.";
}
