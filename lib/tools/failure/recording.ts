/** PURE. A recorded run: what could be seen of the servers of a Raft group from outside. */

/** Servers are numbered from 0, times are virtual milliseconds since the start. */
export interface Recording {
  readonly title: string;
  readonly failure: string;
  readonly endMs: number;
  readonly servers: number;
  /** The state of a server from a moment on. */
  readonly states: readonly RecordedState[];
  readonly applied: readonly RecordedCommand[];
  readonly calls: readonly RecordedCall[];
  /** Where they are known; else they are read out of the calls. */
  readonly votes?: readonly RecordedVote[];
  /** The line of the program that failed, such as `raft.ts:88`. */
  readonly where?: string | null;
  /** That line, and those from which it was called. */
  readonly excerpts?: readonly Excerpt[];
  /** What the program wrote to its console. */
  readonly printed?: readonly RecordedLine[];
}

/** Some lines of a program, around one that is meant. */
export interface Excerpt {
  readonly file: string;
  readonly line: number;
  /** The number of the first of `lines`. */
  readonly first: number;
  readonly lines: readonly string[];
}

export interface RecordedLine {
  readonly atMs: number;
  readonly text: string;
}

/** Something that the program of one server did. */
export type RecordedEvent = RecordedState | RecordedCommand | RecordedCall;

export interface RecordedState {
  readonly atMs: number;
  readonly server: number;
  readonly up: boolean;
  readonly isLeader: boolean;
  readonly term: number;
  /** Servers that it can reach. */
  readonly reaches: readonly number[];
}

export interface RecordedCommand {
  readonly atMs: number;
  readonly server: number;
  /** 0: the server started again and has applied nothing yet. */
  readonly index: number;
  readonly term: number;
  readonly text: string;
}

export interface RecordedCall {
  readonly from: number;
  readonly to: number;
  readonly sentMs: number;
  /** When the caller had its answer, or learned that none will come. */
  readonly endedMs: number;
  readonly request: string;
  /** Null: no answer came. */
  readonly answer: string | null;
}

export interface RecordedVote {
  readonly atMs: number;
  readonly voter: number;
  readonly candidate: number;
  readonly term: number;
  /** The call that it answered, where it was read out of one. */
  readonly call?: RecordedCall;
}

export function serverName(server: number): string {
  return `n${server + 1}`;
}
