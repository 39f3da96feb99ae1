/**
 * These tests run every row of the table of permissions (`table/`) without a login, without a
 * grant, with all the wrong grants, with the correct grant, and after a revoke on the same
 * connection.
 */

import { assert, assertEquals } from "@std/assert";
import { apis } from "../../../lib/gateways/kafka/messages/mod.ts";
import { permissions } from "../../../lib/protocol/mod.ts";
import { ACTIONS } from "../../../lib/gateways/sqs/actions/mod.ts";
import { fileRoutes } from "../../../lib/monitor/dashboard/files.ts";
import { OPERATIONS } from "../../../lib/monitor/dashboard/operations.ts";
import { METADATA_GROUP } from "../../../lib/verify/sim/deployment/machine.ts";
import { type GrantText, SecuredCluster, UserSession } from "./secured_cluster.ts";
import { DASHBOARD_FILES, dashboardOperation } from "./table/http.ts";
import { type Protocol, PROTOCOLS, TABLE, WRITE_PAGE } from "./table/mod.ts";
import { grantIn, type Row } from "./table/row.ts";

/** Returns the names of all operations, from the dispatch tables of a running server. */
function servedOperations({ time, broker, api }: SecuredCluster, protocol: Protocol): string[] {
  if (protocol === "kafka") return Object.keys(apis);
  if (protocol === "sqs") return Object.keys(ACTIONS);
  if (protocol === "native") {
    const manager = time.deployment.brokers[0].serverOf(METADATA_GROUP)!;
    return [manager, broker.process].flatMap(({ rpc }) => [...rpc["methods"].keys()]);
  }
  const files = new Set(fileRoutes().map(({ path }) => path));
  const routes = [...api["api"]["routes"].values()].flatMap((methods) => [...methods.values()]);
  return [
    ...routes.map(({ method, path }) => files.has(path) ? DASHBOARD_FILES : `${method} ${path}`),
    ...Object.keys(OPERATIONS).map(dashboardOperation),
  ];
}

function requireComplete(cluster: SecuredCluster, protocol: Protocol): void {
  const served = new Set(servedOperations(cluster, protocol));
  const listed = new Set(TABLE[protocol].map(({ name }) => name));
  const [missing, unknown] = [[...served.difference(listed)], [...listed.difference(served)]];
  const file = `tests/protocol/access/table/${protocol}.ts`;
  assert(
    missing.length === 0,
    `The table of permissions has no row for ${missing.join(", ")}. Add a row to ${file} with ` +
      `the permission and a request, such as row("admin *", someMethod, { field: 1 }); a method ` +
      `for servers only needs just its name in internalRows. Then run: ${WRITE_PAGE}`,
  );
  assertEquals(unknown, [], `${file} has rows for operations that no server has`);
}

/** Returns the most that a user can be granted without having the required permission. */
function wrongGrants({ needs, alternative }: Row): GrantText[] {
  const { right, topic } = grantIn(needs)!;
  const weaker = permissions.filter((one) =>
    one !== right && one !== "admin" && one !== alternative
  );
  const elsewhere: GrantText[] = topic === "any"
    ? []
    : topic === "*"
    ? ["admin orders", "admin other", "admin dead"]
    : topic.startsWith("kv:")
    ? [`${right} *`, "admin kv:other/*"].filter((one) => one !== "admin *") as GrantText[]
    : ["admin other", `admin ${topic}-*`];
  return [...weaker.map((one) => `${one} *` as const), ...elsewhere];
}

/** Returns the ways in which the server's behaviour differs from a row. */
async function violationsOf(cluster: SecuredCluster, row: Row): Promise<string[]> {
  const violations: string[] = [];
  const userWith = (...grants: GrantText[]) =>
    cluster.once(`user with ${grants}`, () => cluster.addUser(cluster.newName(), ...grants));
  const expect = async (who: string, user: UserSession, isDenied: boolean, text = "") => {
    const outcome = await row.run(user);
    if (outcome.isDenied === isDenied && outcome.response.includes(text)) return;
    const wanted = `${isDenied ? "denied" : "allowed"} ${text}`.trimEnd();
    violations.push(
      `${row.name} (${row.note}), ${who}: expected ${wanted}, got ${outcome.response}`,
    );
  };
  const { needs, denial } = row;
  await expect("no login", new UserSession(cluster, ""), needs !== "nothing");
  await expect("no grant", await userWith(), needs !== "nothing" && needs !== "login", denial);
  if (needs === "server") await expect("an administrator", cluster.root, true);
  const needed = grantIn(needs);
  if (needed === null) return violations;
  await expect("wrong grants", await userWith(...wrongGrants(row)), true);
  const { right, topic } = needed;
  if (row.alternative !== null) {
    await expect("the other grant", await userWith(`${row.alternative} ${topic}`), false);
  }
  const grant = `${right} ${topic === "any" ? "dead" : topic}` as const;
  const user = await userWith(grant);
  await expect("the right grant", user, false);
  await cluster.setGrant(user, grant, false);
  await expect("after a revoke", user, true);
  await cluster.setGrant(user, grant, true);
  return violations;
}

for (const protocol of PROTOCOLS) {
  Deno.test(`permissions: every ${protocol} operation is in the table and needs what that says`, () =>
    SecuredCluster.run(async (cluster) => {
      requireComplete(cluster, protocol);
      const violations: string[] = [];
      for (const row of TABLE[protocol]) violations.push(...await violationsOf(cluster, row));
      assertEquals(violations, []);
    }));
}
