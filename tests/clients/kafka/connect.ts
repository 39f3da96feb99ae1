/** A worker of Kafka Connect that moves lines from one file through the topic `piped` to another. */

import { join } from "@std/path";
import { eventually, freePort, type Harness, type Running } from "../../e2e/harness.ts";
import { asText } from "../../e2e/queue_cluster.ts";
import { START_MS } from "./java.ts";

const JSON_CONVERTER = "org.apache.kafka.connect.json.JsonConverter";

/** What Kafka's config/connect-distributed.properties sets, beside the brokers. */
const SHIPPED = [
  "group.id=connect-cluster",
  ...["key", "value"].flatMap((part) => [
    `${part}.converter=${JSON_CONVERTER}`,
    `${part}.converter.schemas.enable=true`,
  ]),
  ...[["offset", "offsets"], ["config", "configs"], ["status", "status"]].flatMap((
    [kind, topic],
  ) => [`${kind}.storage.topic=connect-${topic}`, `${kind}.storage.replication.factor=1`]),
  "offset.flush.interval.ms=10000",
];

export class Connect {
  private readonly rest = `http://127.0.0.1:${freePort()}`;
  private readonly directory: string;

  /** `more`: settings beside those that are shipped. */
  constructor(
    private readonly harness: Harness,
    private readonly java: readonly string[],
    servers: string,
    ...more: readonly string[]
  ) {
    this.directory = harness.temporaryDirectory();
    const own = [`bootstrap.servers=${servers}`, `listeners=${this.rest}`];
    Deno.writeTextFileSync(this.path("worker.properties"), asText([...own, ...SHIPPED, ...more]));
    for (const name of ["from", "to"]) Deno.writeTextFileSync(this.path(name), "");
  }

  startWorker(): Running {
    const worker = "org.apache.kafka.connect.cli.ConnectDistributed";
    return this.harness.startCommand(...this.java, worker, this.path("worker.properties"));
  }

  async addConnectors(): Promise<void> {
    const connectors = {
      source: { "connector.class": "LinesSource", file: this.path("from"), topic: "piped" },
      sink: { "connector.class": "LinesSink", file: this.path("to"), topics: "piped" },
    };
    for (const [name, config] of Object.entries(connectors)) {
      await eventually(`the ${name}`, () => this.ask("PUT", `/${name}/config`, config), START_MS);
    }
  }

  async ask(method: string, path: string, config?: object): Promise<string> {
    const headers = { "content-type": "application/json" };
    const body = config === undefined ? null : JSON.stringify(config);
    const response = await fetch(`${this.rest}/connectors${path}`, { method, headers, body });
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.status}: ${text}`);
    return text;
  }

  add(lines: readonly string[]): void {
    Deno.writeTextFileSync(this.path("from"), asText(lines), { append: true });
  }

  /** Each line once: a sink writes again what it had not committed when it was killed. */
  get arrived(): string[] {
    return [...new Set(Deno.readTextFileSync(this.path("to")).split("\n").slice(0, -1))];
  }

  private path(name: string): string {
    return join(this.directory, name);
  }
}
