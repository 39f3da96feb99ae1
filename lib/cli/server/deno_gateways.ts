/**
 * This module finds the default gateways of this machine or container in the Linux routing tables.
 */

import { displayText } from "../../base/encoding/bytes.ts";

const TABLES = ["/proc/net/route", "/proc/net/ipv6_route"];

let gateways: readonly string[] | null = null;

/** Returns the default gateways. They are read once, and the list is empty on other systems. */
export function defaultGateways(): readonly string[] {
  return gateways ??= gatewaysIn(readRoutes());
}

/**
 * Parses routing table lines and returns the gateways of the default routes, formatted like socket
 * peer addresses.
 */
export function gatewaysIn(routes: string): string[] {
  return routes.split("\n").flatMap((line) => {
    // The second column is the destination in the IPv4 table, and the prefix length in the IPv6
    // table.
    const [, destination, ipv4 = "", , ipv6 = ""] = line.trim().split(/\s+/);
    if (destination === "00000000" && /^(?!0+$)[\dA-F]{8}$/.test(ipv4)) {
      return [ipv4.match(/../g)!.map((byte) => parseInt(byte, 16)).reverse().join(".")];
    }
    if (destination !== "00" || !/^(?!0+$)[\da-f]{32}$/.test(ipv6)) return [];
    return [new URL(`http://[${ipv6.match(/..../g)!.join(":")}]`).hostname.slice(1, -1)];
  });
}

/**
 * Reads the routing tables. Reading them directly requires all Deno permissions, so there are two
 * other sources. The self-extracting launcher passes the tables in an environment variable, and a
 * compiled binary runs `cat`.
 */
function readRoutes(): string {
  const sources = [
    () => Deno.env.get("TRILOG_ROUTES"),
    () => TABLES.map((table) => Deno.readTextFileSync(table)).join("\n"),
    () => displayText(new Deno.Command("cat", { args: TABLES, cwd: "/" }).outputSync().stdout),
  ];
  for (const read of sources) {
    try {
      const routes = read();
      if (routes !== undefined) return routes;
    } catch {
      // This source is not permitted or does not exist, so try the next one.
    }
  }
  return "";
}
