/** This module generates the releases of one workflow as plain data. */

import { Prng } from "../../../../../lib/base/prng.ts";
import { type Part, type Program, suitsThreads } from "../programs.ts";
import { converted, Editor, EDITS, waived } from "./edits.ts";

export interface Release {
  /** What distinguishes it from the release before, such as `add, raised`. */
  readonly change: string;
  /** It is 0 for a worker of release 0.10.0 without a version, whose writes carry none. */
  readonly version: number;
  /** The branches on `job.version`. A job takes the last one that it has reached, or the first. */
  readonly paths: readonly { readonly since: number; readonly body: Part }[];
  /** The names that the handler waives before anything else. */
  readonly waived: readonly string[];
}

export interface History {
  readonly seed: number;
  /** Whether every release follows the manual. */
  readonly isCareful: boolean;
  readonly usesThreads: boolean;
  /** The last one has the highest version, so that it receives every job. */
  readonly releases: readonly Release[];
}

export function programOf({ paths }: Release, version: number): Program {
  const { body } = paths.findLast(({ since }) => since <= version) ?? paths[0];
  const fixed = { seed: 0, busyMs: 0, usesThreads: false, hasLogs: false };
  return { ...fixed, body, trouble: "cancel" };
}

class Team {
  readonly releases: Release[];
  private readonly editor: Editor;
  /** The last release that was no rollback. The next one must keep its paths. */
  private newest: Release;
  /** The first release to which a rollback is safe, because no later one shares a version with it. */
  private oldestSafe = 0;

  constructor(private readonly random: Prng) {
    this.editor = new Editor(random);
    const version = random.pick([0, 1, 1]);
    const body = this.editor.firstBody();
    const paths = [{ since: version, body: version === 0 ? body : converted(body) }];
    this.releases = [this.newest = { change: "first", version, paths, waived: [] }];
  }

  private get running(): Release {
    return this.releases.at(-1)!;
  }

  /** The code that new jobs run now. */
  private get body(): Part {
    return this.running.paths.at(-1)!.body;
  }

  releaseCarefully(): void {
    const { random } = this;
    if (random.chance(0.25) && this.rollBack(this.oldestSafe)) return;
    if (random.chance(0.3) && this.waive()) return;
    if (random.chance(0.15)) return this.branch("same code", this.body);
    this.branch(...this.edit());
  }

  /** It changes the newest path for the jobs that have begun too, or deletes the older paths. */
  releaseCarelessly(): void {
    const { random, running: { version, paths } } = this;
    if (random.chance(0.2) && this.rollBack(0)) return;
    if (paths.length > 1 && random.chance(0.15)) {
      return this.add("delete paths", version, paths.slice(-1));
    }
    const [edit, edited] = this.edit();
    const next = random.chance(0.5) ? version : this.newest.version + 1;
    const path = { since: paths.at(-1)!.since, body: next === 0 ? edited : converted(edited) };
    this.add(`${edit} without a branch`, next, paths.with(-1, path));
  }

  /** Gives new jobs a new path under a new version. After a rollback, that is the corrected release. */
  branch(change: string, body: Part = this.body): void {
    const version = Math.max(...this.releases.map((one) => one.version)) + 1;
    const paths = [...this.newest.paths];
    // A careless team has gone back to code without a version, which jobs with one cannot run.
    if (this.newest.version === 0 && version > 1) {
      paths.push({ since: 1, body: converted(paths[0].body) });
    }
    this.add(change, version, [...paths, { since: version, body: converted(body) }]);
  }

  private waive(): boolean {
    const { newest } = this;
    const id = this.editor.removable(this.body);
    if (id === null || newest !== this.running || newest.version === 0) return false;
    const isRaised = this.random.chance(0.7);
    if (!isRaised) this.oldestSafe = this.releases.length;
    const paths = newest.paths.map(({ since, body }) => ({ since, body: waived(body, id) }));
    this.add("waive", newest.version + Number(isRaised), paths);
    return true;
  }

  private rollBack(oldest: number): boolean {
    const earlier = this.releases.slice(oldest, -1).slice(-2);
    if (earlier.length > 0) {
      this.releases.push({ ...this.random.pick(earlier), change: "rollback" });
    }
    return earlier.length > 0;
  }

  private edit(): [string, Part] {
    for (;;) {
      const edit = this.random.pick(EDITS);
      const body = this.editor.edited(this.body, edit);
      if (body !== null) return [edit, body];
    }
  }

  private add(change: string, version: number, paths: Release["paths"]): void {
    this.releases.push(this.newest = { change, version, paths, waived: [] });
  }
}

export function generateHistory(seed: number): History {
  const random = new Prng(seed);
  const team = new Team(random);
  const isCareful = random.chance(0.5);
  for (let left = random.between(2, 5); left > 0; left -= 1) {
    if (isCareful || random.chance(0.3)) team.releaseCarefully();
    else team.releaseCarelessly();
  }
  team.branch("same code");
  const { releases } = team;
  const usesThreads = random.chance(0.15) &&
    releases.every(({ paths }) => paths.every(({ body }) => suitsThreads(body)));
  return { seed, isCareful, usesThreads, releases };
}
