/**
 * This worker runs some of the group members of `crowd.ts`. One event loop cannot serve all 500:
 * the timers of that many clients keep it so busy that responses stay unread until they time out.
 */

import { Client, type Consumer } from "../../lib/client/mod.ts";

/** The group that a new member joins. */
export interface MemberOptions {
  readonly bootstrap: string;
  readonly group: string;
  readonly topic: string;
}

/**
 * A message to the worker. Options add a member. The response to the other two messages is the
 * number of partitions of each running member.
 */
export type MembersRequest = MemberOptions | "count" | "stop";

/** A consumer that has its own connections, as it would in a separate process. */
class Member {
  readonly consumer: Consumer;
  private readonly client: Client;
  private readonly reading: Promise<void>;

  constructor({ bootstrap, group, topic }: MemberOptions) {
    this.client = Client.unconnected({ bootstrap: bootstrap.split(",") });
    this.consumer = this.client.consumer(group, [topic]);
    this.reading = this.read();
  }

  async stop(): Promise<void> {
    await this.consumer.stop();
    await this.reading;
    this.client.close();
  }

  private async read(): Promise<void> {
    while (await this.consumer.next() !== null);
  }
}

const worker = globalThis as unknown as Worker;
const members: Member[] = [];

worker.onmessage = async ({ data }: MessageEvent<MembersRequest>) => {
  if (typeof data === "object") return void members.push(new Member(data));
  if (data === "stop") await Promise.all(members.splice(0).map((member) => member.stop()));
  worker.postMessage(members.map(({ consumer }) => consumer.assigned.length));
};
