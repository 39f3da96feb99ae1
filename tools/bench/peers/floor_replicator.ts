/**
 * This program is one of three minimal replicators, which show the least that replication costs in
 * Deno. It writes each batch to a journal, sends it to both other replicators, and acknowledges it
 * when this replicator and one other have synced it. It then pushes the batch to one consumer. It
 * has no Raft, checksums, segments or fetch requests, and it cannot recover anything.
 *
 *     deno run -A floor_replicator.ts JOURNAL PORT OTHER_PORT OTHER_PORT
 */

import { setImmediate } from "node:timers";
import { ignoreBecause } from "../../../lib/base/async/ignored_failures.ts";

/** The kinds of frames. A header holds the frame's length, its kind and the number of a batch. */
const [SUBSCRIBE, PRODUCE, APPEND, STORED, DONE, DATA] = [1, 2, 3, 4, 5, 6];
const HEADER_BYTES = 12;
const BUFFER_BYTES = 2 ** 20;
const JOURNAL_BYTES = 32 * 2 ** 20;
const PAGE_BYTES = 4_096;
const NO_BYTES = new Uint8Array(0);
const hostname = "127.0.0.1";

/** A file that is written in a circle. It is filled first, so that no sync changes its size. */
class Journal {
  private readonly file: Deno.FsFile;
  private readonly pending = new Uint8Array(8 * BUFFER_BYTES);
  private pendingBytes = 0;
  private position = JOURNAL_BYTES;

  constructor(path: string) {
    this.file = Deno.openSync(path, { createNew: true, write: true });
    const page = new Uint8Array(PAGE_BYTES);
    for (let at = 0; at < JOURNAL_BYTES; at += PAGE_BYTES) this.file.writeSync(page);
    this.file.syncSync();
  }

  add(frame: Uint8Array): void {
    this.pending.set(frame, this.pendingBytes);
    this.pendingBytes += frame.length;
  }

  /** Writes the added frames as whole pages, and syncs them on this thread. */
  sync(): void {
    const { file } = this;
    const length = Math.ceil(this.pendingBytes / PAGE_BYTES) * PAGE_BYTES;
    if (this.position + length > JOURNAL_BYTES) {
      this.position = file.seekSync(0, Deno.SeekMode.Start);
    }
    if (file.writeSync(this.pending.subarray(0, length)) !== length) {
      throw new Error("Cannot write the journal: the write was incomplete");
    }
    this.position += length;
    this.pendingBytes = 0;
    file.syncDataSync();
  }
}

/** A connection to a client or to another replicator. */
class Connection {
  /** The last batch from this leader that awaits the next sync, or 0 if there is none. */
  unsynced = 0;
  private readonly output = new Uint8Array(BUFFER_BYTES);
  private readonly view = new DataView(this.output.buffer);
  private queued = 0;
  private isWriting = false;

  constructor(private readonly socket: Deno.TcpConn) {
    socket.setNoDelay(true);
  }

  enqueue(kind: number, number: number, messages: Uint8Array = NO_BYTES): void {
    const { view, queued } = this;
    view.setUint32(queued, HEADER_BYTES + messages.length, true);
    view.setUint32(queued + 4, kind, true);
    view.setUint32(queued + 8, number, true);
    this.output.set(messages, queued + HEADER_BYTES);
    this.queued += HEADER_BYTES + messages.length;
  }

  flush(): void {
    if (this.queued > 0 && !this.isWriting) {
      this.write().catch(ignoreBecause("it also ends `read`, whose caller reports it"));
    }
  }

  /** Passes each frame to the replicator, until the other side closes the connection. */
  async read(replicator: Replicator): Promise<void> {
    using socket = this.socket;
    const input = new Uint8Array(BUFFER_BYTES);
    const view = new DataView(input.buffer);
    for (let held = 0;;) {
      const count = await socket.read(held === 0 ? input : input.subarray(held));
      if (count === null) return;
      held += count;
      let at = 0;
      while (held - at >= HEADER_BYTES) {
        const end = at + view.getUint32(at, true);
        if (end > held) break;
        const kind = view.getUint32(at + 4, true);
        replicator.receive(this, kind, view.getUint32(at + 8, true), input.subarray(at, end));
        at = end;
      }
      if (at < held) input.copyWithin(0, at, held);
      held -= at;
      replicator.answer();
    }
  }

  private async write(): Promise<void> {
    this.isWriting = true;
    for (let at = 0; at < this.queued;) {
      at += await this.socket.write(this.output.subarray(at, this.queued));
    }
    this.queued = 0;
    this.isWriting = false;
  }
}

/** Leads the batches of its own producers, and follows the other two replicators. */
class Replicator {
  readonly followers: Connection[] = [];
  private readonly connections = new Set<Connection>();
  private consumers: Connection[] = [];
  private readonly uncommitted: { producer: Connection; messages: Uint8Array }[] = [];
  /** The numbers of the last batches that have reached each stage. */
  private readonly last = { appended: 0, synced: 0, replicated: 0, committed: 0 };
  private isSyncScheduled = false;

  constructor(private readonly journal: Journal) {}

  serve(socket: Deno.TcpConn): Connection {
    const connection = new Connection(socket);
    this.connections.add(connection);
    connection.read(this).catch(console.error).finally(() => {
      this.connections.delete(connection);
      this.consumers = this.consumers.filter((consumer) => consumer !== connection);
    });
    return connection;
  }

  receive(from: Connection, kind: number, number: number, frame: Uint8Array): void {
    const { last } = this;
    if (kind === SUBSCRIBE) {
      this.consumers.push(from);
      from.enqueue(DONE, 0);
    } else if (kind === STORED) {
      last.replicated = Math.max(last.replicated, number);
    } else if (kind === APPEND) {
      from.unsynced = number;
      this.store(frame);
    } else if (kind === PRODUCE) {
      const messages = frame.slice(HEADER_BYTES);
      this.uncommitted.push({ producer: from, messages });
      last.appended += 1;
      for (const follower of this.followers) follower.enqueue(APPEND, last.appended, messages);
      this.store(frame);
    }
  }

  /** Commits the batches that this replicator and one follower have synced, and sends all frames. */
  answer(): void {
    const { last, consumers } = this;
    while (last.committed < Math.min(last.replicated, last.synced)) {
      const { producer, messages } = this.uncommitted.shift()!;
      last.committed += 1;
      producer.enqueue(DONE, 0);
      if (consumers.length === 0) continue;
      consumers[last.committed % consumers.length].enqueue(DATA, 0, messages);
    }
    for (const connection of this.connections) connection.flush();
  }

  /** All frames that arrive in one turn of the event loop share a sync. */
  private store(frame: Uint8Array): void {
    this.journal.add(frame);
    if (!this.isSyncScheduled) setImmediate(this.sync);
    this.isSyncScheduled = true;
  }

  private readonly sync = (): void => {
    this.isSyncScheduled = false;
    this.journal.sync();
    this.last.synced = this.last.appended;
    for (const connection of this.connections) {
      if (connection.unsynced > 0) connection.enqueue(STORED, connection.unsynced);
      connection.unsynced = 0;
    }
    this.answer();
  };
}

/** Connects to another replicator, which may not be listening yet. */
async function connect(port: number): Promise<Deno.TcpConn> {
  while (true) {
    const socket = await Deno.connect({ hostname, port }).catch(
      ignoreBecause("the attempt is repeated", null),
    );
    if (socket !== null) return socket;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

if (import.meta.main) {
  const [port, ...otherPorts] = Deno.args.slice(1).map(Number);
  const replicator = new Replicator(new Journal(Deno.args[0]));
  const listener = Deno.listen({ hostname, port });
  for (const other of otherPorts) replicator.followers.push(replicator.serve(await connect(other)));
  console.log("ready");
  for await (const socket of listener) replicator.serve(socket);
}
