/**
 * A session that searches every response for markers. Whenever it sends a reading request, it also
 * sends that request for each marked job, by replacing the fields that select what is read.
 */

import { SUBJECTS } from "../../../../lib/gateways/http/schema/reference.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../../lib/protocol/mod.ts";
import { type SecuredCluster, UserSession } from "../secured_cluster.ts";
import { type Kind, kindsIn, type Target } from "./markers.ts";

const DECLARATIONS = Object.assign({}, ...Object.values(SUBJECTS));
/** A stream is read for this long, on virtual time. */
const STREAM_MS = 1_500;
/** A piece of this size holds the marker at the start of a large value. */
const PIECE_BYTES = 1_000;

function fits({ request: codec }, request): boolean {
  try {
    codec.decode(codec.encode(request), "request");
    return true;
  } catch {
    return false;
  }
}

/** Returns the ways in which a native request can select a job. */
function nativeSelections(
  cluster: SecuredCluster,
  method: string,
  { queue, group = queue, offset, id, largeValues }: Target,
) {
  const place = { topic: queue, partition: 0, offset };
  const partition = method.startsWith("groups.")
    ? cluster.coordinatorOf(group)
    : cluster.partition(queue);
  const piece = largeValues && { values: largeValues, maxBytes: PIECE_BYTES };
  const common = { ...partition, ...place, ...piece, group, topics: [queue], limit: 100, from: 0 };
  return [
    { ...common, address: { ...place, raftGroupId: null }, id: null },
    { ...common, address: null, id },
    // The view of a log calls its Raft group `group`.
    ...[cluster.partition(queue), cluster.coordinatorOf(group)].map(({ raftGroupId }) => ({
      group: raftGroupId,
    })),
  ];
}

/** Returns the ways in which the parameters of a route can select a job. */
function httpSelections({ queue, group = queue, offset, id, largeValues }: Target) {
  const piece = largeValues && { large_values: largeValues, max_bytes: PIECE_BYTES };
  const common = { topic: queue, group, partition: 0, offset, ...piece };
  const logs = [`${queue}/0`, `${COORDINATOR_TOPIC}/${coordinatorPartitionOf(group)}`];
  return [
    { ...common, address: `${queue}/0/${offset}` },
    { ...common, id },
    ...largeValues?.map(({ name }) => ({ ...common, id, name })) ?? [],
    ...logs.map((subject) => ({ subject })),
  ];
}

export class SearchingSession extends UserSession {
  /** The operations that have revealed each kind. */
  readonly revealed = new Map<Kind, Set<string>>();
  /** The reading operations that have answered a request for a marked job. */
  readonly answered = new Set<string>();
  /** The operations that only read. */
  readonly reading = new Set<string>();
  /** The name of the row that is running. */
  operation = "";
  private readonly repeated = new Set<string>();

  constructor(cluster: SecuredCluster, name: string, private readonly targets: readonly Target[]) {
    super(cluster, name);
  }

  /** A response that only repeats a marker of its request reveals nothing. */
  search(request: unknown, response: unknown): void {
    for (const kind of new Set(kindsIn(response)).difference(new Set(kindsIn(request)))) {
      this.revealed.getOrInsertComputed(kind, () => new Set()).add(this.operation);
    }
  }

  override async ask(method, request) {
    if (method.effect.kind === "read") this.reading.add(this.operation);
    const variants = method.effect.kind !== "read" || request === null
      ? []
      : this.targets.flatMap((target) => nativeSelections(this.cluster, method.name, target));
    for (const selection of variants) {
      // Two methods can have fields of the same name and of different types.
      const fitting = Object.entries(selection)
        .filter(([name, value]) => fits(method, { ...request, [name]: value }));
      const aimed = { ...request, ...Object.fromEntries(fitting) };
      const sent = method.request.encode(aimed);
      if (this.isRepeated(sent)) continue;
      await this.askAndSearch(method, aimed).then(
        () => this.answered.add(this.operation),
        () => {},
      );
    }
    return await this.askAndSearch(method, request);
  }

  private async askAndSearch(method, request) {
    const sent = method.request.encode(request);
    try {
      const response = await super.ask(method, request);
      this.search(sent, response);
      return response;
    } catch (thrown) {
      this.search(sent, [thrown.message, { ...thrown }]);
      throw thrown;
    }
  }

  override async http(route, parameters = {}) {
    const [method, path] = this.operation.split(" ");
    if (this.cluster.api["api"]["routes"].get(path)?.get(method)?.effect.kind === "read") {
      this.reading.add(this.operation);
      for (const selection of this.targets.flatMap(httpSelections)) {
        await this.sendAimed(parameters, route, selection);
      }
    }
    return await this.httpAndSearch(route, parameters);
  }

  private async sendAimed(parameters, route: string, selection): Promise<void> {
    const given = route.split("/");
    const aimed = this.operation.split("/")
      .map((part, at) => selection[/^\{(\w+)\}$/.exec(part)?.[1]] ?? given[at]).join("/");
    // The dashboard's routes have no declarations, and ignore unknown parameters.
    const declared = DECLARATIONS[this.operation];
    const takes = ([name]) => declared === undefined || name in (declared.takes ?? {});
    const { id: _id, address: _address, ...others } = parameters;
    const query = { ...others, ...Object.fromEntries(Object.entries(selection).filter(takes)) };
    // A flag may add something to the response, so each is tried too.
    const flags = Object.entries(declared?.takes ?? {})
      .filter(([, { schema }]) => schema.fromText?.("true") === true).map(([name]) => ({
        [name]: "true",
      }));
    for (const flag of [{}, ...flags]) {
      if (this.isRepeated([aimed, query, flag])) continue;
      const { status } = await this.httpAndSearch(aimed, { ...query, ...flag });
      if (status < 400) this.answered.add(this.operation);
    }
  }

  private async httpAndSearch(route: string, parameters) {
    const controller = new AbortController();
    const response = await super.http(route, parameters, { signal: controller.signal });
    const chunks = [];
    if (response.parts) {
      this.cluster.sleep(STREAM_MS).then(() => controller.abort());
      for await (const chunk of response.parts) chunks.push(chunk);
    }
    this.search([route, parameters], [response.headers, response.body, chunks.join("")]);
    return response;
  }

  private isRepeated(request: unknown): boolean {
    const { size } = this.repeated;
    return this.repeated.add(JSON.stringify([this.operation, request])).size === size;
  }

  override async newKafkaClient() {
    const client = await super.newKafkaClient();
    const ask = client.ask.bind(client);
    client.ask = async (name, version, request) => {
      const response = await ask(name, version, request);
      this.search(request, response);
      return response;
    };
    return client;
  }
}
