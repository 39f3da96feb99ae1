/** The nodes on a ring, the links between them and the messages on their way. */

import { Component, type ComponentChildren, html, type VNode } from "./preact.ts";
import type { Flight } from "../engine/observer.ts";
import type { NodeView, TallyView } from "../engine/view.ts";
import { browser, type KeyInput, type PointerInput } from "./browser.ts";
import { noteOf, type Selection } from "./player.ts";
import { Drift, placesOf } from "./places.ts";
import { between, FIELD, NODE_RADIUS, outline, type Place, termClass } from "./shapes.ts";

interface RingProps {
  readonly nodes: readonly NodeView[];
  /** Messages on their way at this moment. */
  readonly flights: readonly Flight[];
  readonly isCut: (from: string, to: string) => boolean;
  readonly nowMs: number;
  readonly selection: Selection | null;
  /** Without motion, messages are drawn in the middle of their way. */
  readonly still: boolean;
  readonly select: (selection: Selection) => void;
  /** Takes a node as the answer to a question; null: none is asked. */
  readonly pick?: ((node: string) => void) | null;
  /** Null: what is shown is a recording, and cannot be changed. */
  readonly act: ((text: string) => void) | null;
}

interface Drag {
  readonly from: string;
  readonly at: Place;
}

const ROLES = {
  follower: "follower",
  pre_candidate: "pre-vote",
  candidate: "candidate",
  leader: "leader",
} as const;

/** What a node is, in a word or two. */
export function stateText({ state, role, isMember, isLearner }: NodeView): string {
  if (state !== "running") return state;
  if (isLearner) return "learner";
  return isMember || role === "leader" ? ROLES[role] : "no member";
}

export class Ring extends Component<RingProps, { drag: Drag | null }> {
  override state = { drag: null as Drag | null };
  private readonly drift = new Drift();
  private targets: ReadonlyMap<string, Place> = new Map();
  private isDrifting = false;

  /** Where a node or a client is drawn now. */
  private place(name: string): Place {
    return this.drift.at(name, this.targets);
  }

  override componentDidMount(): void {
    this.drift.go(this.targets, true);
  }

  override componentDidUpdate(): void {
    if (this.isDrifting) return;
    this.isDrifting = this.drift.go(this.targets, this.props.still);
    if (this.isDrifting) {
      browser.requestAnimationFrame(() => {
        this.isDrifting = false;
        this.setState({});
      });
    }
  }

  override render(): ComponentChildren {
    const { nodes, flights, nowMs, act, isCut, pick } = this.props;
    const { drag } = this.state;
    this.targets = placesOf(nodes.map(({ name }) => name), isCut);
    const hint = act === null ? "" : " Drag from one to another to cut their link.";
    const label = `${nodes.length} nodes.${hint}`;
    return html`
      <svg class=${pick ? "ring picking" : "ring"} viewBox="0 0 ${FIELD} ${FIELD}" role="group"
        aria-label=${label}
        onPointerMove=${this.moved} onPointerUp=${this.released} onPointerLeave=${this.left}>
        ${this.links(nodes)}
        ${drag === null ? null : this.rubber(drag)}
        ${flights.map((flight) => this.message(flight, nowMs))}
        ${nodes.map((node) => this.node(node))}
      </svg>
    `;
  }

  private links(nodes: readonly NodeView[]): VNode[] {
    const { isCut } = this.props;
    return nodes.flatMap((from, at) =>
      nodes.slice(at + 1).map((to) => {
        const [start, end] = [this.place(from.name), this.place(to.name)];
        const middle = between(start, end, 0.5);
        const there = isCut(from.name, to.name);
        const back = isCut(to.name, from.name);
        const select = () => this.props.select({ kind: "link", from: from.name, to: to.name });
        return html`
          <g class="link" onClick=${select}>
            <line class="reach" x1=${start.x} y1=${start.y} x2=${end.x} y2=${end.y} />
            ${half(middle, start, back)} ${half(middle, end, there)}
          </g>
        `;
      })
    );
  }

  private rubber({ from, at }: Drag): VNode {
    const start = this.place(from);
    return html`<line class="rubber" x1=${start.x} y1=${start.y} x2=${at.x} y2=${at.y} />`;
  }

  private message(flight: Flight, nowMs: number): VNode {
    const { from, to, topic, sentMs, arrivesMs, fault, number } = flight;
    const part = this.props.still ? 0.5 : (nowMs - sentMs) / Math.max(0.001, arrivesMs - sentMs);
    const way = Math.max(0, Math.min(1, part)) * (fault === null ? 1 : 0.5);
    const place = between(this.place(from), this.place(to), way, NODE_RADIUS);
    const note = noteOf(flight);
    const select = (event: PointerInput) => {
      event.preventDefault();
      this.props.select(note);
    };
    return html`
      <g key=${`m${number}`} class=${`message ${topic} ${fault === null ? "" : "lost"}`}
        transform=${`translate(${place.x} ${place.y})`} onPointerDown=${select}>
        <title>${note.title}</title>
        <circle class="reach" r="15" />
        ${outline(topic)}
      </g>
    `;
  }

  private node(node: NodeView): VNode {
    const { name, state, role, term, timer, troubles, leaseMs, vote, tally } = node;
    const { x, y } = this.place(name);
    const { selection } = this.props;
    const selected = selection?.kind === "node" && selection.node === name;
    const classes = ["node", state, role, termClass(term), selected ? "selected" : ""].join(" ");
    const about = stateText(node);
    const pressed = (event: PointerInput) => this.pressed(event, name);
    const key = (event: KeyInput) => {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      this.choose(name);
    };
    return html`
      <g key=${name} class=${classes} transform=${`translate(${x} ${y})`} tabindex="0" role="button"
        aria-pressed=${selected} onPointerDown=${pressed} onKeyDown=${key}>
        <circle class="body" r=${NODE_RADIUS} />
        <circle class="track" r=${NODE_RADIUS + 6} />
        ${timer === null ? null : arc(NODE_RADIUS + 6, timer.left)}
        <text class="name" y="-9">${name}</text>${" "}
        <text class="role" y="9">${about}</text>${" "}
        <text class="term" y="25">term ${term}</text>${" "}
        ${state === "running" && tally !== null
          ? tallied(tally)
          : vote === null
          ? null
          : html`<text class="vote" y="66">voted ${vote}</text>`}${" "}
        ${troubles.length === 0
          ? null
          : html`<text class="trouble" y="81">${troubles.join(", ")}</text>`}
        ${leaseMs === null || leaseMs === 0 ? null : html`<text class="lease" y="81">lease</text>`}
      </g>
    `;
  }

  /** A click on a node answers the question that is asked, or selects the node. */
  private choose(node: string): void {
    const { pick, select } = this.props;
    if (pick) pick(node);
    else select({ kind: "node", node });
  }

  private pressed(event: PointerInput, name: string): void {
    event.preventDefault();
    event.currentTarget.focus();
    this.setState({ drag: { from: name, at: this.place(name) } });
  }

  private readonly moved = (event: PointerInput): void => {
    const { drag } = this.state;
    if (drag !== null) this.setState({ drag: { ...drag, at: pointIn(event) } });
  };

  private readonly left = (): void => this.setState({ drag: null });

  /** On the node where it began it was a click; on another one it changes their link. */
  private readonly released = (event: PointerInput): void => {
    const { drag } = this.state;
    if (drag === null) return;
    this.setState({ drag: null });
    const { nodes, act, isCut } = this.props;
    const point = pointIn(event);
    const target = nodes.find(({ name }) => {
      const place = this.place(name);
      return Math.hypot(place.x - point.x, place.y - point.y) <= NODE_RADIUS + 8;
    });
    if (target === undefined) return;
    if (target.name === drag.from) return this.choose(target.name);
    if (act === null) return;
    const [from, to] = [drag.from, target.name];
    const cut = isCut(from, to);
    if (event.shiftKey) act(`${cut ? "unmute" : "mute"} ${from} ${to}`);
    else act(`${cut || isCut(to, from) ? "mend" : "cut"} ${from} ${to}`);
  };
}

/** The votes that a candidate has, and how many it still needs. */
function tallied({ votes, voters }: TallyView): VNode {
  const needed = Math.floor(voters / 2) + 1;
  const left = (at: number) => 14 * (at - voters / 2) + 1;
  const said = votes >= needed ? "a majority" : `${votes} of ${needed} needed`;
  return html`
    <g class="tally">
      ${Array.from({ length: voters }, (_, at) =>
        html`
          <rect key=${at} class=${at < votes ? "counted" : ""} x=${left(at)} y="53" width="12"
            height="12" rx="2" />
        `)}
      <text class="vote" y="79">${said}</text>
    </g>
  `;
}

/** The half of a link that leads into a node, cut or not. */
function half(middle: Place, end: Place, cut: boolean): VNode {
  const cross = between(middle, end, 0.35);
  return html`
    <g class=${cut ? "cut" : "whole"}>
      <line x1=${middle.x} y1=${middle.y} x2=${end.x} y2=${end.y} />
      ${cut
        ? html`<path transform=${`translate(${cross.x} ${cross.y})`} d="M-6,-6 L6,6 M-6,6 L6,-6" />`
        : null}
    </g>
  `;
}

/** The part of the timer that is left, as an arc from the top. */
function arc(radius: number, left: number): VNode {
  const length = 2 * Math.PI * radius;
  return html`
    <circle class="timer" r=${radius} transform="rotate(-90)" stroke-dasharray=${length}
      stroke-dashoffset=${length * (1 - left)} />
  `;
}

function pointIn({ currentTarget, clientX, clientY }: PointerInput): Place {
  const { left, top, width, height } = currentTarget.getBoundingClientRect();
  // The square of the drawing lies in the middle of its element.
  const scale = FIELD / Math.min(width, height);
  return {
    x: FIELD / 2 + (clientX - left - width / 2) * scale,
    y: FIELD / 2 + (clientY - top - height / 2) * scale,
  };
}
