/**
 * This module turns a snapshot and its history files into one stream of bytes, and back, for a
 * follower or for the copy of a log. The stream is the header that names the files, their contents,
 * and the rest of the state. For a state without files, it is the state itself.
 */

import { concatBytes, EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import type { SnapshotMeta } from "../../raft/types.ts";
import type { HistoryStore, SnapshotReader, SnapshotWriter } from "../store.ts";
import {
  decodeReferences,
  type HistoryFile,
  LIST_AT,
  readReferences,
  referencesLength,
} from "../../../base/encoding/history_references.ts";
import { BLOCK_BYTES } from "./snapshot_format.ts";

/** Returns a reader of the stream, which owns `state`. A read stops at the end of a file. */
export function withHistory(state: SnapshotReader, history: HistoryStore): SnapshotReader {
  let references;
  try {
    references = readReferences(state);
  } catch (thrown) {
    state.close();
    throw thrown;
  }
  const { files, length: headerBytes } = references;
  if (files.length === 0) return state;
  const size = files.reduce((sum, file) => sum + file.size, state.size);
  const readPiece = (offset: number, length: number): Uint8Array => {
    if (offset < headerBytes) return state.read(offset, Math.min(length, headerBytes - offset));
    let at = offset - headerBytes;
    for (const file of files) {
      if (at < file.size) return history.read(file, at, length);
      at -= file.size;
    }
    return state.read(headerBytes + at, length);
  };
  function* parts(bytes = BLOCK_BYTES): Generator<Uint8Array, void, void> {
    for (let at = 0; at < size;) {
      const part = readPiece(at, bytes);
      at += part.length;
      yield part;
    }
  }
  const close = () => state.close();
  return { meta: state.meta, size, read: readPiece, parts, close, [Symbol.dispose]: close };
}

/** Stores a stream. Its history files are durable before its snapshot becomes visible. */
export class HistoryImport implements SnapshotWriter {
  readonly meta: SnapshotMeta;
  size = 0;
  /** The bytes so far, or null once the header is complete. */
  private start: Uint8Array | null = EMPTY_BYTES;
  private awaited: HistoryFile[] = [];
  private current: SnapshotWriter | null = null;
  /** The files that no other snapshot can refer to. */
  private created: HistoryFile[] = [];
  private isOpen = true;
  private readonly endImport: () => void;

  constructor(private readonly state: SnapshotWriter, private readonly history: HistoryStore) {
    this.meta = state.meta;
    this.endImport = history.beginImport();
  }

  write(part: Uint8Array): void {
    let rest = this.start === null ? part : this.takeHeader(concatBytes([this.start, part]));
    while (rest.length > 0 && this.awaited.length > 0) rest = this.takeFile(this.awaited[0], rest);
    this.state.write(rest);
    this.size += part.length;
  }

  private takeHeader(start: Uint8Array): Uint8Array {
    const length = referencesLength(start);
    this.start = start;
    if (start.length < Math.max(LIST_AT, length)) return EMPTY_BYTES;
    this.start = null;
    this.awaited = [...decodeReferences(start.subarray(0, length))];
    this.state.write(start.subarray(0, length));
    return start.subarray(length);
  }

  private takeFile(file: HistoryFile, bytes: Uint8Array): Uint8Array {
    const writer = this.current ??= this.history.begin(file);
    const length = Math.min(bytes.length, file.size - writer.size);
    writer.write(bytes.subarray(0, length));
    if (writer.size === file.size) {
      if (!this.history.has(file)) this.created.push(file);
      writer.commit();
      this.current = null;
      this.awaited.shift();
      if (this.awaited.length === 0) this.history.syncNames();
    }
    return bytes.subarray(length);
  }

  end(): void {
    this.state.write(this.start ?? EMPTY_BYTES);
    this.state.end();
  }

  sync(): Promise<void> {
    return this.state.sync();
  }

  check(): boolean {
    return this.state.check();
  }

  publish(): void {
    this.keepFiles(() => this.state.publish());
  }

  commit(): void {
    this.state.write(this.start ?? EMPTY_BYTES);
    this.keepFiles(() => this.state.commit());
  }

  /** The snapshot may have got its name even if `publish` fails. */
  private keepFiles(publish: () => void): void {
    this.created = [];
    publish();
    this.abort();
  }

  abort(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.endImport();
    this.state.abort();
    this.current?.abort();
    try {
      for (const file of this.created) this.history.remove(file);
    } catch {
      // The cause of the abort is the error to report, and a later trim removes the files.
    }
  }
}
