/** This module waits for the states through which the replicas of test brokers pass. */

import type { TestBrokers } from "./cluster.ts";

/** Waits until the leader reports exactly these brokers as the voters of its settled membership. */
export async function waitForVoters(cluster: TestBrokers, ...names: string[]): Promise<void> {
  const wanted = cluster.ids(...names).sort().join();
  await cluster.until(
    `${names} are the voters`,
    () => [...cluster.managers.report("g")?.voters ?? []].sort().join() === wanted,
  );
}

/** Waits until these brokers have the newest assignments. */
export async function waitForAssignments(cluster: TestBrokers, ...names: string[]): Promise<void> {
  const { managers } = cluster;
  const knows = (id: string) => managers.heartbeats.get(id)!.assignmentVersion === managers.version;
  await cluster.until("the assignments are known", () => cluster.ids(...names).every(knows));
}
