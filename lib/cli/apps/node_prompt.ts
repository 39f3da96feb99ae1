/** This module provides the terminal that a node of `trilog atm` or `trilog kv` runs for itself. */

import type { OwnNode } from "../../apps/replicated_app/isolation_commands.ts";
import type { Timer } from "../../base/time/clock.ts";
import { every } from "../../base/async/periodic.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { Isolation } from "../../consensus/net/isolation.ts";
import type { CaughtUp } from "../../consensus/node/catch_up.ts";
import { catchUpText } from "../../consensus/node/member_commands.ts";
import type { Node } from "../../consensus/node/node.ts";
import type { Context } from "../../terminal/command.ts";
import type { Repl } from "../../terminal/repl.ts";
import type { NodePlan } from "../server/node_defaults.ts";
import type { AppContext } from "./app_command.ts";
import type { TerminalSession } from "./terminal_session.ts";

const LEADER_CHECK_MS = 100;

export class NodePrompt {
  readonly logLevel: AppContext["flags"]["logLevel"];
  private readonly isolation: Isolation;
  private readonly session: TerminalSession;
  private leaderTimer: Timer | null = null;

  /** If `readsCommands` is false, the terminal only prints the node's log. */
  constructor(
    private readonly context: AppContext & Pick<Context, "terminal">,
    private readonly plan: NodePlan,
    private readonly readsCommands: boolean,
    newSession: (prompt: () => string) => TerminalSession,
  ) {
    const { flags, rawFlags, terminal } = context;
    const isQuiet = terminal.stdinIsTerminal && readsCommands && rawFlags.logLevel === undefined;
    this.logLevel = isQuiet ? "warn" : flags.logLevel;
    this.isolation = new Isolation(plan.id);
    this.session = newSession(() => this.promptText());
  }

  /** Returns the options that connect a node to this terminal. */
  nodeOptions() {
    return {
      isolation: this.isolation,
      onWaiting: (reason: string) => this.printNotice(`not in a cluster yet: ${reason}`),
      onCaughtUp: (caughtUp: CaughtUp) => this.printNotice(catchUpText(caughtUp)),
    };
  }

  printLogLine(line: string): void {
    this.session.printLogLine(line);
  }

  /** Returns the part of a running server that runs commands until the input ends. */
  serving(node: Node, newRepl: (own: OwnNode) => Repl): { terminal?(): Promise<number> } {
    if (!this.readsCommands) return {};
    const names = () => {
      const { members } = node.status();
      return (members.length > 0 ? members : this.plan.peers).map(({ name }) => name);
    };
    return {
      terminal: async () => {
        if (this.context.terminal.stdinIsTerminal) this.announceLeaders(node);
        const own = { isolation: this.isolation, names, outageAdvice: () => this.outageAdvice() };
        const status = await this.session.serve(newRepl(own));
        if (this.session.wasInputEmpty) this.explainStop();
        return status;
      },
    };
  }

  stop(): void {
    this.leaderTimer?.cancel();
  }

  /** A node that a script starts in the background has no input, and would seem to vanish. */
  private explainStop(): void {
    const { id, program } = this.plan;
    const remedy = program === "atm" ? "add --serve" : "omit --prompt";
    this.printLogLine(`${id} stops because its input is empty. To run it without input, ${remedy}`);
  }

  /** If every node runs a script, the slowest loses its majority when the others have finished. */
  private outageAdvice(): string | null {
    const { terminal, words } = this.context;
    const { from } = this.isolation;
    const isTyped = terminal.stdinIsTerminal && words.length === 0;
    if (isTyped || from === "all" || from.length > 0) return null;
    const how = this.plan.program === "atm" ? "with --serve" : "without --prompt";
    return `a node stops when its script ends; to keep a majority, start the nodes ${how} and ` +
      "give the scripts to clients";
  }

  private promptText(): string {
    const { self, from } = this.isolation;
    if (from === "all") return `${self} (isolated)`;
    return from.length === 0 ? self : `${self} (isolated from ${from.join(", ")})`;
  }

  private announceLeaders(node: Node): void {
    const noLeader = "no leader is known";
    let announced = noLeader;
    this.leaderTimer = every(systemClock, LEADER_CHECK_MS, () => {
      const { leader, term } = node.status();
      const text = leader === null ? noLeader : `${leader} is the leader of term ${term}`;
      if (text !== announced) this.printNotice(announced = text);
    });
  }

  /** The log reports the same events at severity `info`. */
  private printNotice(text: string): void {
    if (this.logLevel === "warn") this.session.printLogLine(text);
  }
}
