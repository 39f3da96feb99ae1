/**
 * These tests check which address a server announces to a Kafka client, depending on the client's
 * connection.
 */

import { assertEquals } from "@std/assert";
import { announcedAddress, originOf } from "../../../lib/consensus/net/addresses/client_origin.ts";
import { gatewaysIn } from "../../../lib/cli/server/deno_gateways.ts";

const MAPPED = { address: "s1:9001", publicAddress: "example.test:19001" };
const LOOPBACK = "127.0.0.1:5000";
const GATEWAY = "172.17.0.1:5000";
const NEIGHBOUR = "172.17.0.3:5000";

function announced(
  server: Parameters<typeof announcedAddress>[0],
  remote: string,
  onPublicListener: boolean | null = null,
  local = "172.17.0.2:9001",
): string {
  const gateways = () => ["172.17.0.1"];
  return announcedAddress(server, originOf({ remote, local }, { onPublicListener, gateways }));
}

Deno.test("clients from loopback or the gateway get the public address, all others the advertised one", () => {
  for (const remote of [LOOPBACK, GATEWAY, "[::1]:5000", "[::ffff:172.17.0.1]:5000"]) {
    assertEquals(announced(MAPPED, remote), MAPPED.publicAddress, remote);
    assertEquals(announced({ address: MAPPED.address }, remote), MAPPED.address, remote);
  }
  for (const remote of [NEIGHBOUR, ""]) assertEquals(announced(MAPPED, remote), MAPPED.address);
});

Deno.test("with a public listener the port decides, whatever the source is", () => {
  for (const remote of [LOOPBACK, GATEWAY, NEIGHBOUR]) {
    assertEquals(announced(MAPPED, remote, true), MAPPED.publicAddress);
    assertEquals(announced(MAPPED, remote, false), MAPPED.address);
  }
});

Deno.test("a wildcard is announced as localhost, or as the address that the client dialled", () => {
  const server = { address: "0.0.0.0:9101" };
  assertEquals(announced(server, GATEWAY), "localhost:9101");
  assertEquals(announced(server, LOOPBACK), "localhost:9101");
  assertEquals(announced(server, NEIGHBOUR), "172.17.0.2:9101");
  assertEquals(announced({ ...MAPPED, ...server }, NEIGHBOUR), "172.17.0.2:9101");
  const both = { address: "[::]:9001" };
  assertEquals(announced(both, NEIGHBOUR, null, "[::ffff:172.17.0.2]:9001"), "172.17.0.2:9001");
  assertEquals(announced(both, "[fd00::3]:5000", null, "[fd00::2]:9001"), "[fd00::2]:9001");
});

Deno.test("the gateways are those of the default routes", () => {
  const none = "0".repeat(32);
  const routes = [
    "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask",
    "eth0\t00000000\t010011AC\t0003\t0\t0\t0\t00000000",
    "eth0\t0000000A\t090011AC\t0003\t0\t0\t0\t000000FF",
    "tun0\t00000000\t00000000\t0001\t0\t0\t0\t00000000",
    `${none} 00 ${none} 00 fd00${"0".repeat(27)}1 00000400 00000001 00000000 00000003 eth0`,
    `${none} 00 ${none} 00 ${none} ffffffff 00000001 00000000 00200200 lo`,
    "",
  ];
  assertEquals(gatewaysIn(routes.join("\n")), ["172.17.0.1", "fd00::1"]);
});
