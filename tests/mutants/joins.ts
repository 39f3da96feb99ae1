/** These mutants affect bootstrapping a cluster, and adding and replacing its members. */

import type { Mutant } from "./mutant.ts";

const BOOTSTRAP = "tests/consensus/node/bootstrap_test.ts";
const JOIN = "tests/consensus/node/member_plan_test.ts";
const MEMBERS = "tests/consensus/node/members_test.ts";

export const joinMutants: readonly Mutant[] = [
  {
    name: "prepare-accepted-by-a-member",
    file: "lib/consensus/node/bootstrap.ts",
    find: "    if (store.isMember()) {\n      throw",
    put: "    if (store === null) {\n      throw",
    breaks: "A node that belongs to a cluster helps to bootstrap another cluster.",
    killers: [BOOTSTRAP],
  },
  {
    name: "prepare-of-others-accepted",
    file: "lib/consensus/node/bootstrap.ts",
    find: "if (!decoded.voters.includes(store.replicaId)) {",
    put: "if (decoded.voters.length === 0) {",
    breaks: "A node stores a bootstrap configuration that does not include it.",
    killers: [BOOTSTRAP],
  },
  {
    name: "founded-while-a-peer-is-silent",
    file: "lib/consensus/node/bootstrap.ts",
    find:
      'if (missing.length > 0) return this.report(sentence`waiting for ${joined(missing, ", ")}`);',
    put: "",
    breaks: "A cluster is bootstrapped before every node has responded, although one may already " +
      "exist.",
    killers: [BOOTSTRAP],
  },
  {
    name: "founders-need-not-agree",
    file: "lib/consensus/node/bootstrap.ts",
    find: "hellos.find((hello) => hello.peers.join() !== names);",
    put: "hellos.find((hello) => hello.peers === null);",
    breaks: "Nodes with different --peers bootstrap different clusters.",
    killers: [BOOTSTRAP],
  },
  {
    name: "join-does-not-follow-the-leader",
    file: "lib/consensus/node/bootstrap.ts",
    find: "next = [...new Set(leaderAddresses)].filter((address) => !triedAddresses.has(address));",
    put: "next = [];",
    breaks: "A node can join only if its --peers includes the leader.",
    killers: [BOOTSTRAP],
  },
  {
    name: "moved-member-not-dialled",
    file: "lib/consensus/net/peers.ts",
    find: "this.reportedAddress = address;",
    put: "if (this.addresses.length > 0) return;",
    breaks:
      "Two live members of three elect no leader because one of them has changed its address.",
    killers: ["tests/consensus/node/node_test.ts"],
    filter: "at another address",
  },
  {
    name: "unnamed-leader-not-dialled",
    file: "lib/consensus/net/peers.ts",
    find: "this.reportedAddress = address;",
    put: "if (this.addresses.length === 0) return;",
    breaks: "A lagging replica never responds to a leader that is not yet a member in its log.",
    killers: ["tests/consensus/net/peers_test.ts"],
  },
  {
    name: "name-taken-after-a-short-pause",
    file: "lib/consensus/node/member_plan.ts",
    find: "msSinceLastContact(id, view) >= view.takeoverMs",
    put: "true",
    breaks: "A second process takes the name of a live node that paused for a few seconds.",
    killers: [JOIN],
  },
  {
    name: "one-predecessor-stays",
    file: "lib/consensus/node/member_plan.ts",
    find: "{ newVoters: [id], removedIds: others }",
    put: "{ newVoters: [id], removedIds: others.slice(0, 1) }",
    breaks: "A replacement leaves older identities with the same name behind as dead voters.",
    killers: [JOIN],
  },
  {
    name: "removal-of-the-plain-name-only",
    file: "lib/consensus/node/member_plan.ts",
    find: "plainName(nodes[id].name) === plainName(name));",
    put: "nodes[id].name === name);",
    breaks: "Removing a name leaves its former identities behind.",
    killers: [JOIN, MEMBERS],
  },
  {
    name: "join-during-a-change",
    file: "lib/consensus/node/member_plan.ts",
    find: 'if (!isMembershipStable(view.status)) return { kind: "wait" };',
    put: "",
    breaks: "A join is planned from a membership that is not committed.",
    killers: [JOIN],
  },
  {
    name: "learner-votes-before-it-caught-up",
    file: "lib/consensus/node/member_plan.ts",
    find: 'if (!hasCaughtUp(id, view)) return { kind: "wait" };',
    put: "",
    breaks: "An empty learner becomes a voter before it has caught up.",
    killers: [JOIN],
  },
  {
    name: "uninvited-node-joins",
    file: "lib/consensus/node/member_plan.ts",
    find: "if (holders.length === 0 && !isAllowed) return refuseUninvited(request, invited);",
    put: "",
    breaks: "Any node may join without an invitation.",
    killers: [JOIN],
  },
  {
    name: "leader-removes-itself",
    file: "lib/consensus/node/member_plan.ts",
    find: "if (removedIds.includes(status.id) && voters.length > 1) return { kind: " +
      '"transfer_leadership" };',
    put: "",
    breaks: "A leader removes itself, and the other members cannot determine the outcome.",
    killers: [MEMBERS],
  },
  {
    name: "removed-node-still-invited",
    file: "lib/consensus/node/member_plan.ts",
    find: ", record: revokeContent(name)",
    put: "",
    breaks: "A removed node rejoins with its old invitation.",
    killers: [MEMBERS],
  },
  {
    name: "begun-removal-reported-as-failed",
    file: "lib/consensus/node/member_service.ts",
    find: 'isRemoval && mayHaveBegun ? "outcome_unknown" : "unavailable"',
    put: '"unavailable"',
    breaks: "A removal takes effect, and its retry fails because no member has that name.",
    killers: ["tests/consensus/node/members_test.ts"],
    filter: "a removal that has begun",
  },
  {
    name: "refusal-of-forwarding-node-reaches-client",
    file: "lib/consensus/node/context.ts",
    find: '["superseded", "rolled_back"]',
    put: "[]",
    breaks: "The removal of a leader takes effect, but is reported as having failed.",
    killers: [MEMBERS],
    filter: "the removed leader forwards it",
  },
];
