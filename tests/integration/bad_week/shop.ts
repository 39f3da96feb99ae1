/** This module runs the application: its web server and its log, a supervised worker in each language, and the providers. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { readVersions } from "../../../lib/client/jobs/version_summary.ts";
import { eventually, type Harness, nowMs, ROOT, sleep } from "../../../tools/harness/harness.ts";
import { pythonWithTools } from "../../../tools/harness/python_tools.ts";
import { Service } from "../restic/service.ts";
import type { Site } from "../restic/site.ts";
import { Ledger } from "./ledger.ts";
import { LogStream } from "./log_stream.ts";
import { openShop } from "./orders.ts";

const ORDER_INTERVAL_MS = 333;
/** The providers are so slow that some order always waits for its parcel, also during a backup. */
const PROVIDER_MS = 400;
const DENO = [Deno.execPath(), "run", "-A", "--no-check"];

export class Shop {
  readonly ledger = new Ledger();
  /** The errors that the web server has logged. */
  readonly errors = [];
  readonly queues;
  readonly log: LogStream;
  private version = 1;
  private readonly env;
  private readonly requests = new Set();
  private workers: Service[] = [];
  private customers;

  constructor(private readonly harness: Harness, private readonly site: Site) {
    const { cwd, bootstrap } = site;
    this.env = {
      TRILOG_BOOTSTRAP: bootstrap,
      TRILOG_USER: "shop",
      TRILOG_PASSWORD_FILE: join(cwd, "shop.password"),
      TRILOG_TLS_CA: join(cwd, "tls/ca.pem"),
      SERVICES_URL: "http://127.0.0.1:8080",
      PYTHONPATH: `${join(ROOT, "python/src")}:${import.meta.dirname}`,
      PYTHONDONTWRITEBYTECODE: "1",
      no_proxy: "*",
      NO_PROXY: "*",
    };
    const { client, ...queues } = openShop(this.env);
    this.queues = queues;
    this.log = new LogStream(harness, openShop(this.env).client);
    const services = [...DENO, join(ROOT, "docs/orders/services.ts")];
    const providers = harness.startCommand("env", `DELAY_MS=${PROVIDER_MS}`, ...services);
    let read = 0;
    const reading = setInterval(() => {
      const lines = providers.lines("stdout");
      while (read < lines.length) this.ledger.record(lines[read++]);
    }, 50);
    harness.defer(() => {
      for (const timer of [reading, this.customers]) clearInterval(timer);
      return client.close();
    });
  }

  async deploy(release: "good" | "bad", version = this.version): Promise<void> {
    this.version = version;
    await this.stopWorkers();
    const env = Object.entries({ ...this.env, RELEASE: release, VERSION: version }).map((pair) =>
      pair.join("=")
    );
    this.workers = [
      [...DENO, join(import.meta.dirname!, "worker.ts")],
      [await pythonWithTools(), "-m", "trilog", "worker", "shipper", "--processes", "1"],
    ].map((words) => new Service(this.harness, ["env", ...env, ...words]));
  }

  /** Returns a client of the operator. */
  newRootClient() {
    const TRILOG_PASSWORD_FILE = join(this.site.cwd, "root.password");
    return openShop({ ...this.env, TRILOG_USER: "root", TRILOG_PASSWORD_FILE }).client;
  }

  /** Starts another program of this folder with the shop's login, and without a supervisor. */
  startProgram(name: string) {
    const env = Object.entries(this.env).map((pair) => pair.join("="));
    return this.harness.startCommand("env", ...env, ...DENO, join(import.meta.dirname!, name));
  }

  async stopWorkers(): Promise<void> {
    await Promise.all(this.workers.splice(0).map((worker) => worker.stop()));
  }

  /** Orders must be arriving, because the cluster counts only unfinished jobs. */
  async describeVersions(): Promise<string> {
    const client = this.newRootClient();
    const observe = (name: string) =>
      eventually(`a job of ${name} with version ${this.version}`, async () => {
        const { versions } = await readVersions(client, name);
        return versions.some(({ version }) => version === this.version);
      });
    await Promise.all(Object.keys(this.queues).map(observe)).finally(() => client.close());
    return `The running jobs of both workflows have version ${this.version}.`;
  }

  open(): void {
    this.customers = setInterval(() => this.place({ isSteady: true }), ORDER_INTERVAL_MS);
  }

  async close(): Promise<void> {
    clearInterval(this.customers);
    await Promise.all(this.requests);
  }

  async untilIdle(queue: string): Promise<void> {
    await eventually(`the last job of ${queue}`, async () => {
      await sleep(500);
      const { ready, running, delayed, suspended } = await this.queues[queue].counts();
      return !(ready || running || delayed || suspended);
    });
  }

  /** This uses a new client, because the web server's may take 30 s to follow a restore. */
  async release(delayed): Promise<void> {
    const { client, orders } = openShop(this.env);
    try {
      for (const { number } of delayed) {
        assertEquals(await orders.retry({ id: `order-${number}` }), 1);
      }
    } finally {
      await client.close();
    }
  }

  /** An impatient customer clicks several times, which sends the same id again. */
  async place({ isSteady = false, clicks = 1, delayMs = 0 }) {
    const order = this.ledger.open(isSteady);
    const click = () =>
      this.queues.orders.add(order.number, { id: `order-${order.number}`, delayMs }).then(
        () => order.acknowledgedMs = Math.min(order.acknowledgedMs, nowMs()),
        (error) => this.errors.push(error),
      );
    const request = Promise.all(Array.from({ length: clicks }, click));
    this.requests.add(request);
    await request;
    this.requests.delete(request);
    return order;
  }
}
