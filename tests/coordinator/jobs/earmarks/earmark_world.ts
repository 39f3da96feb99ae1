/** This module simulates the queue `jobs`, whose partition has its leader beside the coordinator. */

import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { BatchBuilder } from "../../../../lib/protocol/batch/batch_writer.ts";
import { UNCHANGED_SETTINGS } from "../../../../lib/protocol/mod.ts";
import { WorkWorld } from "../work_world.ts";

export const QUEUE = "jobs";
const PARTITION = { topic: QUEUE, partition: 0, raftGroupId: "p/1/0" };

export class EarmarkWorld extends WorkWorld {
  private partitionIndex = 0;

  /** Returns a world whose entries take so long that a job which needs one is easily told apart. */
  static async start(settings = {}) {
    const world = new EarmarkWorld();
    await world.settle(world.send("creator", { sequence: 1, maxJobs: 1 }));
    const stored = world.machine.group(QUEUE).settings;
    world.apply({ kind: "set_group", group: QUEUE, settings: { ...stored, ...settings } });
    await world.run(100);
    world.entryMs = 100;
    return world;
  }

  get jobs() {
    return this.table(QUEUE);
  }

  send(worker, more = {}, leader = this.leader) {
    const request = { group: QUEUE, knowsEarmarks: true, knowsSteps: true, version: 0, ...more };
    return leader.work(this.request(worker, request), "host");
  }

  /** Starts a long poll. Its `response` is set when it ends. */
  async poll(worker, sequence, more = {}, leader = this.leader) {
    const poll = { response: null, offsets: null };
    const request = {
      sequence,
      maxJobs: 10,
      maxWaitMs: 5_000,
      settings: UNCHANGED_SETTINGS,
      ...more,
    };
    this.send(worker, request, leader).then((response) => {
      poll.response = response;
      poll.offsets = response.jobs.map(({ offset }) => offset);
    }, () => {});
    await this.run(2);
    return poll;
  }

  /** Appends one message as the partition's leader does. Returns the function that commits it. */
  append(headers = {}, leader = this.leader) {
    const builder = new BatchBuilder();
    const list = Object.entries(headers).map(([key, value]) => ({ key, value: utf8(value) }));
    builder.add(null, utf8("job"), 0, list);
    const offer = leader.earmarks.offer(PARTITION, this.topic[0].length, builder.finish());
    return ({ isHeard = true, isDuplicate = false } = {}) => {
      if (offer !== null) this.earmarks.begin(offer.command, this.partitionIndex += 1);
      const index = this.partitionIndex += 1;
      if (!isDuplicate) {
        this.earmarks.onAppended(index, this.topic[0].length, 1);
        this.produce(0, null, headers);
      }
      const hear = () => offer?.settle(this.earmarks.at(index));
      if (isHeard) hear();
      return hear;
    };
  }

  async add(headers = {}) {
    this.append(headers)();
    await this.run(1);
  }

  /** Keeps the scan from reading for a second. */
  async delayScan() {
    this.unreadablePartition = 0;
    await this.run(200);
    this.clock.after(800, () => this.unreadablePartition = null);
  }

  /** Elects a new leader, and returns the old one, which has not noticed that. */
  depose() {
    const old = this.leader;
    const { stop } = old;
    old.stop = () => {};
    old.earmarks.options.isOver = () => false;
    this.newLeader();
    old.stop = stop;
    return old;
  }
}
