/** The default gateways of this machine or container, from the routing tables of Linux. */

import { displayText } from "../../base/bytes.ts";

const TABLES = ["/proc/net/route", "/proc/net/ipv6_route"];

let gateways: readonly string[] | null = null;

/** Read once; empty on other systems. */
export function defaultGateways(): readonly string[] {
  return gateways ??= gatewaysIn(readRoutes());
}

/** The gateways of the default routes among these lines, written as sockets report their peers. */
export function gatewaysIn(routes: string): string[] {
  return routes.split("\n").flatMap((line) => {
    // The second column is the destination in the table of IPv4, and its prefix length in that of IPv6.
    const [, destination, ipv4 = "", , ipv6 = ""] = line.trim().split(/\s+/);
    if (destination === "00000000" && /^(?!0+$)[\dA-F]{8}$/.test(ipv4)) {
      return [ipv4.match(/../g)!.map((byte) => parseInt(byte, 16)).reverse().join(".")];
    }
    if (destination !== "00" || !/^(?!0+$)[\da-f]{32}$/.test(ipv6)) return [];
    return [new URL(`http://[${ipv6.match(/..../g)!.join(":")}]`).hostname.slice(1, -1)];
  });
}

/**
 * The runtime lets only a program with all permissions read the tables. The single file's launcher
 * reads them before it starts Deno, and a compiled program runs `cat`.
 */
function readRoutes(): string {
  const sources = [
    () => Deno.env.get("TRILOG_ROUTES"),
    () => TABLES.map((table) => Deno.readTextFileSync(table)).join("\n"),
    () => displayText(new Deno.Command("cat", { args: TABLES }).outputSync().stdout),
  ];
  for (const read of sources) {
    try {
      const routes = read();
      if (routes !== undefined) return routes;
    } catch {
      // This source is not permitted or not there. The next one may be.
    }
  }
  return "";
}
