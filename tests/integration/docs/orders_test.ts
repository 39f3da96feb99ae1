/**
 * This test runs the worker of docs/orders between kcat as a Kafka producer and consumer. It kills
 * the worker and the servers with SIGKILL, and replaces the cluster with a restored backup.
 */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import {
  eventually,
  freeAddress,
  type Harness,
  ROOT,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { kcatFlags } from "../kafka/kcat.ts";

const kcat = findProgram("kcat", ["kcat"], ["-V"]);

/** The payment provider and the warehouse. Their ids show what was created, and with which key. */
class Services {
  readonly address = freeAddress();
  /** Every request as `KIND SUBJECT`, including repetitions. */
  readonly requests: string[] = [];
  readonly created = new Map<string, string>();
  /** Requests that contain one of these texts take effect, but get no answer. */
  stalled: string[] = [];

  constructor(harness: Harness) {
    const [hostname, port] = this.address.split(":");
    const closed = Promise.withResolvers<void>();
    const server = Deno.serve({ hostname, port: Number(port), onListen() {} }, async (request) => {
      const subject = await request.text().catch(() => null);
      if (subject === null) return new Response("incomplete", { status: 400 });
      const text = `${new URL(request.url).pathname.slice(1)} ${subject}`;
      this.requests.push(text);
      this.created.set(request.headers.get("idempotency-key")!, text);
      if (this.stalled.some((part) => text.includes(part))) await closed.promise;
      return new Response(text);
    });
    harness.defer(() => (closed.resolve(), server.shutdown()));
  }

  received(part: string) {
    return eventually(`a request for ${part}`, () => this.requests.some((r) => r.includes(part)));
  }
}

/** A cluster with a worker. The last server is the one that the test's own requests go to. */
class Shop {
  readonly cluster: Servers;
  readonly addresses: string[];
  readonly servers;
  worker;

  constructor(readonly harness: Harness, readonly services: Services, size: number) {
    this.cluster = new Servers(harness);
    this.addresses = this.cluster.addresses.slice(0, size);
    this.servers = this.addresses.map((_, at) => this.startServer(at));
  }

  startServer(at: number) {
    const flags = this.addresses.length > 1 ? ["--join", this.addresses.join(",")] : [];
    return this.cluster.start(at + 1, ...flags);
  }

  async crashServer(at: number, meanwhile = async () => {}) {
    await this.servers[at].kill();
    await meanwhile();
    this.servers[at] = this.startServer(at);
  }

  /** Kills the worker if one is running, and starts another. */
  async replaceWorker(stalled: string[]) {
    await this.worker?.kill();
    this.services.stalled = stalled;
    const imports = { trilog: toFileUrl(join(ROOT, "lib/client/mod.ts")).href };
    const importMap = this.harness.temporaryPath("imports.json");
    Deno.writeTextFileSync(importMap, JSON.stringify({ imports }));
    this.worker = this.harness.startCommand(
      ...["env", `TRILOG_BOOTSTRAP=${this.addresses}`, "no_proxy=127.0.0.1"],
      `SERVICES_URL=http://${this.services.address}`,
      ...[Deno.execPath(), "run", "-A", "--no-config", "--import-map", importMap],
      join(ROOT, "docs/orders/worker.ts"),
    );
    await this.worker.line("stdout", /^waiting for orders/);
  }

  async kcat(args: string[], input = "") {
    const result = await this.harness.runWith(
      kcat!,
      [...kcatFlags(this.addresses), ...args],
      input,
    );
    assertEquals(result.code, 0, result.stderr);
    return result.stdout;
  }

  place(id: string, ...items: string[]) {
    const args = ["-P", "-t", "orders", "-H", `trilog-id=${id}`, "-X", "enable.idempotence=true"];
    return this.kcat(args, JSON.stringify({ cents: 100, items }));
  }

  /** Returns the JSON values of a topic, once it has at least `count`. */
  consume(topic: string, count: number) {
    return eventually(`${count} messages in ${topic}`, async () => {
      const lines = (await this.kcat(["-C", "-t", topic, "-e", "-q"])).split("\n").slice(0, -1);
      return lines.length >= count && lines.map((line) => JSON.parse(line));
    });
  }

  /** Repeats a request about an order until its response satisfies `isWanted`. */
  until(path: string, isWanted, body?: unknown) {
    return eventually(`the response to ${path}`, async () => {
      const init = body ? { method: "POST", body: JSON.stringify(body) } : {};
      const url = `http://${this.addresses.at(-1)}/groups/orders/${path}`;
      return isWanted(await (await fetch(url, init)).json());
    });
  }

  /** If a response is lost, the order may be finished before the request is repeated. */
  signal(id: string, name: string) {
    const isStored = ({ stored, code }) => stored || code === "job_finished";
    return this.until("job/signal", isStored, { id, name, request_id: id });
  }

  untilStep(id: string, name: string, isWanted = (_step) => true) {
    const hasStep = ({ steps }) => steps.some((step) => step.name === name && isWanted(step));
    return this.until(`job/timeline?id=${id}`, hasStep);
  }
}

/** Leaves one order shipped, one being packed, two in their review, and one in its payment. */
async function runUntilBackup(shop: Shop, services: Services) {
  await shop.cluster.waitForSize(3, 3);
  await shop.replaceWorker(["for shipped"]);
  await shop.place("shipped", "cup", "pot");
  await shop.place("packing", "lamp", "desk");
  await shop.place("review", "rug");
  await shop.place("refused", "vase");
  await services.received("for shipped");
  await shop.crashServer(0, () => shop.replaceWorker(["desk", "for paying"]));
  await shop.signal("shipped", "approved");
  await shop.signal("packing", "approved");
  await services.received("desk");
  await shop.crashServer(1, async () => {
    await shop.untilStep("packing", "pack", ({ children }) => children[0].state === "done");
    await shop.consume("shipments", 1);
  });
  await shop.crashServer(2);
  await shop.place("paying", "bed");
  await services.received("for paying");
  for (const id of ["review", "refused"]) await shop.untilStep(id, "review");
}

const { test } = skippedIf(!kcat);

test("each order is paid and shipped once, through kills and a restore", async (harness) => {
  const services = new Services(harness);
  const lost = new Shop(harness, services, 3);
  await runUntilBackup(lost, services);
  const backup = harness.temporaryPath("orders.backup");
  await lost.cluster.cluster.runOk(["cluster", "backup", backup]);
  // The restored cluster will not know that this order has been packed.
  await lost.signal("review", "approved");
  await services.received("rug");
  await Promise.all([lost.worker, ...lost.servers].map((process) => process.kill()));

  const shop = new Shop(harness, services, 1);
  await shop.cluster.waitForSize(1, 1);
  await shop.cluster.cluster.runOk(["cluster", "restore", backup]);
  const restoredAt = services.requests.length;
  await shop.replaceWorker([]);
  for (const id of ["review", "paying"]) await shop.signal(id, "approved");
  await shop.signal("refused", "refused");
  await shop.crashServer(0);

  const outcomes = await shop.consume("order-outcomes", 5);
  const shipped = {
    packing: ["lamp", "desk"],
    paying: ["bed"],
    review: ["rug"],
    shipped: ["cup", "pot"],
  };
  const paymentOf = (order: string) => `payment 100 cents for ${order}`;
  const expected = Object.entries(shipped).map(([order, items]) => (
    { order, payment: paymentOf(order), parcels: items.map((item) => `parcel ${item}`) }
  ));
  assertEquals(
    outcomes.map(({ id, result }) => `${id} ${result}`).sort(),
    [...Object.keys(shipped).map((id) => `${id} shipped`), "refused refunded: refused"].sort(),
  );
  const shipments = await shop.consume("shipments", 4);
  assertEquals(shipments.sort((left, right) => left.order.localeCompare(right.order)), expected);
  const refused = [paymentOf("refused"), `refund ${paymentOf("refused")}`];
  assertEquals(
    [...services.created.values()].sort(),
    [...expected.flatMap(({ payment, parcels }) => [payment, ...parcels]), ...refused].sort(),
  );
  assertEquals(
    new Set(services.requests.slice(restoredAt)),
    new Set([paymentOf("paying"), refused[1], "parcel desk", "parcel rug", "parcel bed"]),
    "Only work that the backup shows as unfinished is requested after the restore",
  );
});
