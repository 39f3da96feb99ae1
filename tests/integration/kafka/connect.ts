/**
 * This module runs a Kafka Connect worker that copies lines from one file to another through the
 * topic `piped`.
 */

import { join } from "@std/path";
import {
  eventually,
  freePort,
  type Harness,
  type RunningProcess,
} from "../../../tools/harness/harness.ts";
import { asText } from "../../../tools/harness/queue_cluster.ts";
import { START_MS } from "./java.ts";

const JSON_CONVERTER = "org.apache.kafka.connect.json.JsonConverter";

/**
 * The settings of Kafka's config/connect-distributed.properties, except for the broker addresses.
 */
const DEFAULT_SETTINGS = [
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

  /** `extraSettings` holds settings that are added to the defaults. */
  constructor(
    private readonly harness: Harness,
    private readonly java: readonly string[],
    servers: string,
    ...extraSettings: readonly string[]
  ) {
    this.directory = harness.temporaryDirectory();
    const own = [`bootstrap.servers=${servers}`, `listeners=${this.rest}`];
    Deno.writeTextFileSync(
      this.path("worker.properties"),
      asText([...own, ...DEFAULT_SETTINGS, ...extraSettings]),
    );
    for (const name of ["from", "to"]) Deno.writeTextFileSync(this.path(name), "");
  }

  startWorker(): RunningProcess {
    const worker = "org.apache.kafka.connect.cli.ConnectDistributed";
    return this.harness.startCommand(...this.java, worker, this.path("worker.properties"));
  }

  async addConnectors(): Promise<void> {
    const connectors = {
      source: { "connector.class": "LinesSource", file: this.path("from"), topic: "piped" },
      sink: { "connector.class": "LinesSink", file: this.path("to"), topics: "piped" },
    };
    for (const [name, config] of Object.entries(connectors)) {
      await eventually(
        `the ${name}`,
        () => this.request("PUT", `/${name}/config`, config),
        START_MS,
      );
    }
  }

  async request(method: string, path: string, config?: object): Promise<string> {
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

  /**
   * The distinct lines in the target file. A sink that was killed rewrites its uncommitted lines.
   */
  get arrived(): string[] {
    return [...new Set(Deno.readTextFileSync(this.path("to")).split("\n").slice(0, -1))];
  }

  private path(name: string): string {
    return join(this.directory, name);
  }
}
