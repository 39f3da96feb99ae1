/** Commands that every application has: they are about its nodes and about the terminal. */

import type { Attempts } from "../../consensus/node/attempts.ts";
import type { Backend } from "../../consensus/node/backends.ts";
import {
  changeMember,
  MEMBER_USAGE,
  memberChangeText,
  memberLines,
  memberStateText,
  parseMemberChange,
  statusLines,
} from "../../consensus/node/member_commands.ts";
import type { MemberChange, MemberState, NodeStatus } from "../../consensus/node/protocol.ts";
import type { Finding } from "../../tools/explain/evidence.ts";
import { explainMembers } from "../../tools/explain/reading.ts";
import { findingLines } from "../../tools/explain/wording.ts";
import type { Shown, Usage } from "./command.ts";

export type CommonRequest =
  | { readonly op: "member"; readonly change: MemberChange }
  | { readonly op: "members" | "status" | "explain" | "help" | "quit" };

/** A command of an application in its help. */
export interface HelpLine {
  readonly command: string;
  readonly usage: string;
  readonly summary: string;
}

export type CommonAnswer =
  | { readonly kind: "status"; readonly status: NodeStatus }
  | { readonly kind: "member"; readonly state: MemberState }
  | { readonly kind: "explain"; readonly findings: readonly Finding[] }
  | { readonly kind: "help"; readonly commands: readonly HelpLine[] }
  | { readonly kind: "done" };

interface CommonCommand<Asked, Answered> extends Usage<Asked> {
  readonly answer: { readonly shown: Shown<Answered, Asked, unknown> };
}

type AnswerOf<Kind> = Extract<CommonAnswer, { kind: Kind }>;

/** A command without arguments. `text`: what is asked, to follow "Cannot". */
function bare<Kind>(
  { usage, summary, text }: Readonly<Record<"usage" | "summary" | "text", string>>,
  shown: Shown<AnswerOf<Kind>, object, unknown>,
): CommonCommand<object, AnswerOf<Kind>> {
  return { usage, summary, read: () => ({}), text: () => text, answer: { shown } };
}

const members = bare<"status">(
  { usage: "members", summary: "every node", text: "read the members" },
  { lines: ({ status }) => memberLines(status), json: ({ status: { members } }) => ({ members }) },
);

const member: CommonCommand<{ readonly change: MemberChange }, AnswerOf<"member">> = {
  usage: MEMBER_USAGE,
  summary: "change nodes; a new one is NAME=HOST:PORT",
  read: ({ args }) => ({ change: parseMemberChange(args) }),
  text: ({ change }) => memberChangeText(change),
  answer: {
    shown: {
      lines: ({ state }, { change }) => [memberStateText(change, state)],
      json: ({ state }, { change: { action, name } }) => ({ action, member: name, state }),
    },
  },
};

const status = bare<"status">(
  { usage: "status", summary: "this node and the others", text: "read the status" },
  {
    lines: ({ status }) => statusLines(status),
    json: ({ status: { name, ...rest } }) => ({ id: name, ...rest }),
  },
);

const explain = bare<"explain">(
  { usage: "explain", summary: "what is wrong, why, and what helps", text: "explain the state" },
  {
    lines: ({ findings }) => findingLines(findings, Infinity).filter((line) => line !== ""),
    json: ({ findings }) => ({ findings }),
  },
);

const help = bare<"help">(
  { usage: "help", summary: "this list", text: "help" },
  { lines: ({ commands }) => helpLines(commands), json: ({ commands }) => ({ commands }) },
);

const quit = bare<"done">(
  { usage: "quit", summary: "leave", text: "quit" },
  { lines: () => ["bye"], json: () => ({}) },
);

export const commonCommands = { members, member, status, explain, help, quit };

/** One line a command, summaries in a column. */
export function helpLines(help: readonly HelpLine[]): readonly string[] {
  const width = Math.max(...help.map(({ usage }) => usage.length)) + 3;
  return help.map(({ usage, summary }) => `${usage.padEnd(width)}${summary}`);
}

/** The answer of the node that a backend leads to, or null: see the attempts' error. */
export async function askNode(
  request: Exclude<CommonRequest, { op: "help" | "quit" }>,
  backend: Backend,
  attempts: Attempts,
): Promise<CommonAnswer | null> {
  if (request.op === "member") {
    const state = await changeMember(attempts, backend, request.change);
    return state === null ? null : { kind: "member", state };
  }
  const status = await attempts.run((timeoutMs) => backend.status(timeoutMs));
  if (status === null) return null;
  if (request.op !== "explain") return { kind: "status", status };
  const findings = await explainMembers(status, backend.statusAt.bind(backend));
  return { kind: "explain", findings };
}
