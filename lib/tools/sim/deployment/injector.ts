/** The faults of a deployment. */

import { GROUPS_DIRECTORY, joinPath } from "../../../consensus/storage/layout.ts";
import { FaultInjector } from "../fault_injector.ts";
import type { Aim } from "../faults.ts";
import { goodLinks } from "../links.ts";
import type { Seat } from "./clients.ts";
import type { Deployment } from "./deployment.ts";
import type { DeploymentFault } from "./faults.ts";
import { GoodCopies } from "./good_copies.ts";
import { LostMajorities } from "./lost_majorities.ts";
import type { Machine } from "./machine.ts";
import type { Operator } from "./operator.ts";

export class DeploymentInjector extends FaultInjector<DeploymentFault, Machine> {
  private readonly copies: GoodCopies;
  private readonly majorities: LostMajorities;

  /** `clients`: names of the machines that clients run on. */
  constructor(
    private readonly deployment: Deployment,
    private readonly clients: readonly string[],
    private readonly operator: Operator,
    private readonly seats: Readonly<Record<"consumer" | "worker", readonly Seat[]>>,
  ) {
    super(deployment, deployment.links);
    this.copies = new GoodCopies(deployment);
    this.majorities = new LostMajorities(deployment, this.copies, operator, this.later);
  }

  override heal(): void {
    this.deployment.links.quality = goodLinks;
    super.heal();
  }

  protected override inject(fault: DeploymentFault): boolean {
    const hasFewServers = (this.deployment.metadata?.brokers.size ?? 0) < 3;
    // The only vote would go to a second server whose disk is gone.
    if (fault.kind === "drain" && this.fired.has("lost_copy") && hasFewServers) return false;
    switch (fault.kind) {
      case "drain":
      case "move":
      case "rebalance":
      case "alter":
      case "grow":
      case "short_topic":
      case "retire":
        this.operator.request(fault);
        return true;
      case "raise":
        void this.operator.raiseLevel();
        return true;
      case "build":
        return this.replaceBuild(this.machineOf(fault), fault);
      case "join":
        return this.join();
      case "lost_copy":
        return this.loseCopy(fault.forMs);
      case "recover":
        return this.majorities.atRest(fault);
      case "new_address":
        return this.changeAddress(this.deployment.machineAt(fault.node), fault);
      case "new_manager":
        return this.operator.replaceManager(this.deployment.machineAt(fault.node));
      case "lost_move":
        this.majorities.onItsWay(fault, () => this.fired.add(fault.kind));
        return false;
      case "consumer":
      case "worker":
        return this.seats[fault.kind][fault.number].strike(fault.how, fault.forMs);
      case "restart":
        return this.restart(this.machineOf(fault), fault.forMs);
      case "crash_point":
        return this.setCrashPoint(this.machineOf(fault), fault);
      case "lost_group":
        return this.loseGroup(this.machineOf(fault), fault.group, fault.forMs);
      default:
        return this.injectShared(fault);
    }
  }

  protected override machineOf({ leaderOf = null, node }: Aim): Machine {
    const { names } = this.deployment.oracles;
    const machine = this.present(node);
    if (leaderOf === null || names.length === 0) return machine;
    return this.deployment.leader(names[leaderOf % names.length])?.machine ?? machine;
  }

  /** What is meant for a server that has yet to join hits one that has. */
  private present(number: number): Machine {
    const { options, presentManagers } = this.deployment;
    if (options.growth === null) return this.deployment.machineAt(number);
    return presentManagers[number % presentManagers.length];
  }

  private mayDamage(machine: Machine, path: string | null): boolean {
    if (path !== null && /^(\w+\/)?set-aside/.test(path)) return true;
    const group = path === null ? null : groupAt(machine, path);
    return this.copies.mayDamage(machine, group === null ? null : [group]);
  }

  /** The same for damage that leaves the files there. */
  protected override damage(machine: Machine, path: string | null): boolean {
    if (!this.mayDamage(machine, path)) return false;
    machine.rotted.add((path === null ? null : groupAt(machine, path)) ?? "*");
    return true;
  }

  private restart(machine: Machine, forMs: number): boolean {
    if (!machine.running) return false;
    const { process } = machine;
    void machine.stopGracefully().then(() => {
      if (machine.process === process) this.deployment.startLater(machine, forMs);
    });
    return true;
  }

  private setCrashPoint(machine: Machine, fault: DeploymentFault<"crash_point">): boolean {
    if (!machine.running) return false;
    const { operation, skip, how, forMs } = fault;
    let passed = 0;
    machine.crashPoint = (done) => {
      if ((operation !== null && operation !== done) || passed++ < skip) return;
      machine.crashPoint = null;
      this.fired.add(`crash after ${done}`);
      this.deployment.crash(machine, how, forMs);
    };
    return true;
  }

  private join(): boolean {
    const spare = this.deployment.brokers.find(({ part }) => part === "spare");
    if (spare === undefined) return false;
    spare.part = "member";
    spare.start();
    return true;
  }

  private loseCopy(forMs: number): boolean {
    const servers = this.deployment.presentManagers;
    // Who drains the first server has the second one vote.
    if (servers.length !== 2 || this.fired.has("drain")) return false;
    for (const group of servers[1].lives.keys()) this.copies.note(servers[1], group);
    this.deployment.rebuild(servers[1], forMs);
    return true;
  }

  private changeAddress(machine: Machine, { how, forMs }: DeploymentFault<"new_address">): boolean {
    const { managers, metadata } = this.deployment;
    // Until the managers have founded their cluster, all of them must be named the same everywhere.
    const isTooEarly = metadata === null && managers.some((manager) => manager === machine);
    if (!machine.running || isTooEarly) return false;
    machine.changeAddress();
    this.deployment.crash(machine, how, forMs);
    return true;
  }

  private replaceBuild(machine: Machine, { level, how, forMs }: DeploymentFault<"build">): boolean {
    // There is no way back behind a level that is stored.
    if (!machine.running || machine.server!.directory.level > level) return false;
    machine.maxLevel = level;
    this.deployment.crash(machine, how, forMs);
    return true;
  }

  private loseGroup(machine: Machine, number: number, forMs: number): boolean {
    if (!machine.running) return false;
    const directories = machine.listAll(GROUPS_DIRECTORY);
    if (directories.length === 0) return false;
    const directory = directories[number % directories.length];
    if (!this.mayDamage(machine, joinPath(directory, "x"))) return false;
    machine.stop("kill");
    machine.disk.lose(directory);
    this.deployment.startLater(machine, forMs);
    return true;
  }

  protected override names(): string[] {
    const { options, brokers } = this.deployment;
    const length = options.managers + brokers.length;
    const machines = Array.from({ length }, (_, at) => this.deployment.machineAt(at).name);
    return [...machines, ...this.clients];
  }
}

/** The group whose directory holds a file; null where the file is about the whole machine. */
function groupAt(machine: Machine, path: string): string | null {
  const found = machine.storedGroups().find(({ directory }) => path.startsWith(`${directory}/`));
  return found?.identity?.group ?? null;
}
