/** This module runs key-value servers and their clients on one simulated network. */

import { textOf, utf8 } from "../../../base/encoding/bytes.ts";
import { HistoryRecorder } from "../../../apps/history/recorder.ts";
import type { Peer } from "../../../consensus/embedded/mod.ts";
import { Fleet } from "../fleet.ts";
import { checkedResponse } from "../responses.ts";
import type { World } from "../world.ts";
import type { KvAnswer, KvRequest } from "./kv_server.ts";

/** A client tries another server if it gets no response within this time. */
const CALL_TIMEOUT_MS = 1000;
/** The delay after a client has tried every server without finding a leader. */
const RETRY_DELAY_MS = 25;

export interface KvOptions {
  readonly size?: number | undefined;
  readonly reliable?: boolean;
  readonly snapshotAtBytes?: number | undefined;
}

export class KvCluster extends Fleet {
  readonly history: HistoryRecorder;
  private readonly snapshotAtBytes: number | null;
  private clients = 0;

  constructor(world: World, { size = 5, reliable = true, snapshotAtBytes }: KvOptions = {}) {
    super(world, size, reliable);
    this.history = new HistoryRecorder(world.clock);
    this.snapshotAtBytes = snapshotAtBytes ?? null;
    for (const id of this.ids) this.start(id);
    this.connectAll();
  }

  start(id: number): void {
    this.crash(id);
    const { world } = this;
    const { KvServer } = world.implementation;
    const server = new KvServer(world.clock, this.persister(id), this.snapshotAtBytes);
    const raft = this.launch(id, (message) => world.callHandler(() => void server.apply(message)));
    server.serve(raft);
    this.network.serve(
      serviceOf(id),
      (request) => world.callHandler(() => checkedResponse("keyValue", server.handle(request))),
    );
  }

  override crash(id: number): void {
    this.network.remove(serviceOf(id));
    super.crash(id);
  }

  connectAll(): void {
    for (const id of this.ids) this.connect(id);
  }

  /** Partitions the network into the given groups. A server that is in no group is isolated. */
  partition(...groups: readonly (readonly number[])[]): void {
    for (const id of this.ids) {
      const group = groups.findIndex((members) => members.includes(id));
      this.join(id, group < 0 ? null : group);
    }
  }

  /** Creates a client that can reach the given servers. */
  client(reachable: readonly number[] = this.ids): KvClient {
    this.clients += 1;
    return new KvClient(this, `c${this.clients}`, reachable);
  }
}

export class KvClient {
  private readonly servers: readonly Peer[];
  private sequence = 0;
  /** The index of the server that responded last. */
  private leader = 0;

  constructor(
    private readonly cluster: KvCluster,
    private readonly name: string,
    reachable: readonly number[],
  ) {
    this.servers = cluster.ids.map((id) => cluster.network.end(name, serviceOf(id)));
    this.setReachable(reachable);
  }

  /** Sets which servers this client can reach. */
  setReachable(ids: readonly number[]): void {
    for (const id of this.cluster.ids) {
      this.cluster.network.enable(this.name, serviceOf(id), ids.includes(id));
    }
  }

  async get(key: string): Promise<string> {
    return (await this.request("get", key, ""))!;
  }

  async put(key: string, value: string): Promise<void> {
    await this.request("put", key, value);
  }

  async append(key: string, value: string): Promise<void> {
    await this.request("append", key, value);
  }

  private request(kind: KvRequest["kind"], key: string, value: string): Promise<string | null> {
    const invocation = { process: this.name, f: kind, key, value: kind === "get" ? null : value };
    return this.cluster.history.record(invocation, () => this.sendWithRetries(kind, key, value));
  }

  /** Retries the same request until some server completes it. */
  private async sendWithRetries(
    kind: KvRequest["kind"],
    key: string,
    value: string,
  ): Promise<string | null> {
    this.sequence += 1;
    const request: KvRequest = { client: this.name, sequence: this.sequence, kind, key, value };
    const bytes = utf8(JSON.stringify(request));
    for (let attempts = 1;; attempts += 1) {
      const response = await this.call(this.servers[this.leader], bytes);
      if (response?.done) return response.value;
      this.leader = (this.leader + 1) % this.servers.length;
      if (attempts % this.servers.length === 0) await this.cluster.world.sleep(RETRY_DELAY_MS);
    }
  }

  private async call(server: Peer, bytes: Uint8Array): Promise<KvAnswer | null> {
    const { clock } = this.cluster.world;
    const response = await new Promise<Uint8Array | null>((resolve) => {
      const timer = clock.after(CALL_TIMEOUT_MS, () => resolve(null));
      server.call(bytes).then((response) => {
        timer.cancel();
        resolve(response);
      });
    });
    return response === null ? null : JSON.parse(textOf(response));
  }
}

function serviceOf(id: number): string {
  return `kv${id}`;
}
