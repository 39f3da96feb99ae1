/** A simulated lone server holds keys, messages and jobs. A test damages its files, and counts what is left. */

import { assert } from "@std/assert";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { recoverPartitionMethod } from "../../../lib/protocol/mod.ts";
import { NEXT_EPOCH } from "../../broker/salvage_world.ts";
import { CopiedServer } from "../copies/copied_server.ts";
import { readEvidence } from "../virtual_servers.ts";

const ITEMS_PER_ROUND = 8;
/** The time after which a call to a stopped partition counts as failed. */
const PATIENCE_MS = 4_000;

export class DamagedServer {
  private readonly names: string[] = [];

  private constructor(private readonly server: CopiedServer) {}

  static async start(seed: number, overrides = {}) {
    const damaged = new DamagedServer(await CopiedServer.start(seed, overrides));
    await damaged.cluster.settle(damaged.cluster.createTopic("stream"));
    return damaged;
  }

  get cluster() {
    return this.server.cluster;
  }

  get machine() {
    return this.server.machine;
  }

  get exits() {
    return this.server.exits;
  }

  /** Stores a key, a message, a finished job and a waiting job under each of some new names. */
  async write(): Promise<void> {
    const { client, process } = this.server.newProgram();
    const [finished, waiting] = [client.queue("finished"), client.queue("waiting")];
    const worker = finished.process(() => {}, { onError() {} });
    const producer = client.producer({ lingerMs: 0 });
    for (let count = 0; count < ITEMS_PER_ROUND; count += 1) {
      const name = `item-${this.names.length};`;
      const text = (kind: string) => `${kind} ${name}`.padEnd(600);
      this.names.push(name);
      await this.cluster.settle(Promise.all([
        client.kv.set(name, text("key")),
        producer.send("stream", { value: text("message") }),
        finished.add(text("finished")).then((job) => job.result()),
        waiting.add(text("waiting"), { id: name }),
      ]));
    }
    await this.cluster.settle(worker.stop());
    process.kill();
    await this.cluster.run(3_000);
  }

  /** Returns the place of a text in the first segment that has it. */
  find(text: string, root = "broker"): { path: string; position: number } {
    const { disk } = this.machine;
    const places = disk.durableFiles().map(({ path }) => path)
      .filter((path) => path.startsWith(root) && path.endsWith(".segment")).sort()
      .map((path) => {
        const content = new TextDecoder("latin1").decode(disk.contentOf(path).cached);
        return { path, position: content.indexOf(text) };
      });
    return places.find(({ position }) => position >= 0)!;
  }

  /** The operating system has written the file back, so the byte is wrong for every reader. */
  damage({ path, position }: { path: string; position: number }): void {
    this.machine.disk.flush();
    this.machine.disk.corrupt(path, position, 0x10);
  }

  /** Returns whether the server runs again. */
  async restart(end: "stop" | "kill"): Promise<boolean> {
    const { machine, cluster } = this;
    if (end === "stop") await cluster.settle(machine.stopGracefully());
    else machine.stop("kill");
    machine.start();
    await cluster.until(
      "it serves or exits",
      () => !machine.running || !machine.broker!.registering,
    );
    await cluster.run(2_000);
    return machine.running;
  }

  async findings(): Promise<string[]> {
    const evidence = await this.cluster.settle(readEvidence(this.cluster));
    return explainSubject("cluster", evidence).map(({ code }) => code);
  }

  /** Starts workers, and returns a function that lists what is missing, unreadable or done twice. */
  watchLosses(): () => Promise<string[]> {
    const { client } = this.server.newProgram();
    const seen = new Set<string>();
    const see = (text: string) => void seen.add(text.trim());
    for (const name of ["finished", "waiting"]) {
      client.queue<string>(name).process(({ data }) => see(data), { onError() {} });
    }
    const readMessages = async () => {
      const from = await client.offset("stream", 0, "earliest");
      const reader = client.reader("stream", 0, { from, onLoss() {} });
      for await (const { value } of reader) see(new TextDecoder().decode(value));
    };
    return async () => {
      readMessages().catch(() => {});
      for (const name of this.names) {
        client.kv.get(name).then((entry) => entry && see(`key ${name}`), () => {});
      }
      const losses = () =>
        this.names.flatMap((name) => [
          ...["key", "message", "waiting"].map((kind) => `${kind} ${name}`).filter((item) =>
            !seen.has(item)
          ),
          ...[`finished ${name}`].filter((item) => seen.has(item)),
        ]);
      await this.cluster.run(PATIENCE_MS);
      // A worker waits longer and longer for a partition that has stopped.
      if (losses().length > 0) await this.cluster.run(5 * PATIENCE_MS);
      return losses();
    };
  }

  /** Salvages all stopped partitions, as `trilog cluster recover --accept-loss` does. */
  async salvage(): Promise<void> {
    const { cluster, machine } = this;
    const { managers } = this.server.newProgram().client;
    for (const [topic, { partitions }] of machine.metadata.state.topics) {
      for (const [partition, { quarantined, epoch, raftGroupId }] of partitions.entries()) {
        if (quarantined.length === 0) continue;
        const fields = { topic, partition, epoch, survivor: machine.replicaId, quorums: [] };
        const request = {
          ...fields,
          requestId: `${raftGroupId}@${epoch}`,
          endOffset: epoch * NEXT_EPOCH,
        };
        await cluster.settle(managers.request(recoverPartitionMethod, request, 10_000));
      }
    }
    await cluster.run(PATIENCE_MS);
    assert(machine.running);
  }
}
