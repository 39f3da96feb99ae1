/** This module draws the nodes on a ring, the links between them, and the messages in flight. */

import { Component, type ComponentChildren, html, type VNode } from "./preact.ts";
import type { ObservedMessage } from "../engine/observer.ts";
import type { NodeView, TallyView } from "../engine/view.ts";
import { browser, type KeyInput, type PointerInput } from "./browser.ts";
import { type Selection, selectionOf } from "./player.ts";
import { layOutNodes, PositionAnimator } from "./layout.ts";
import { between, CANVAS_SIZE, NODE_RADIUS, outline, type Point, termClass } from "./shapes.ts";

interface RingProps {
  readonly nodes: readonly NodeView[];
  /** The messages that are currently in flight. */
  readonly flights: readonly ObservedMessage[];
  readonly isCut: (from: string, to: string) => boolean;
  readonly nowMs: number;
  readonly selection: Selection | null;
  /** Whether to draw each message at the midpoint of its link instead of animating it. */
  readonly reducedMotion: boolean;
  readonly select: (selection: Selection) => void;
  /** Submits a node as the answer to a question. It is null if no question is open. */
  readonly pick?: ((node: string) => void) | null;
  /** Performs an action. It is null for a recording, which is read-only. */
  readonly act: ((text: string) => void) | null;
}

interface Drag {
  readonly from: string;
  readonly at: Point;
}

const ROLES = {
  follower: "follower",
  pre_candidate: "pre-vote",
  candidate: "candidate",
  leader: "leader",
} as const;

/** Returns a short label for the state or role of a node. */
export function stateText({ state, role, isMember, isLearner }: NodeView): string {
  if (state !== "running") return state;
  if (isLearner) return "learner";
  return isMember || role === "leader" ? ROLES[role] : "not a member";
}

export class Ring extends Component<RingProps, { drag: Drag | null }> {
  override state = { drag: null as Drag | null };
  private readonly animator = new PositionAnimator();
  private targets: ReadonlyMap<string, Point> = new Map();
  private isAnimating = false;

  /** Returns the current position of a node or a client. */
  private position(name: string): Point {
    return this.animator.at(name, this.targets);
  }

  override componentDidMount(): void {
    this.animator.advance(this.targets, true);
  }

  override componentDidUpdate(): void {
    if (this.isAnimating) return;
    this.isAnimating = this.animator.advance(this.targets, this.props.reducedMotion);
    if (this.isAnimating) {
      browser.requestAnimationFrame(() => {
        this.isAnimating = false;
        this.setState({});
      });
    }
  }

  override render(): ComponentChildren {
    const { nodes, flights, nowMs, act, isCut, pick } = this.props;
    const { drag } = this.state;
    this.targets = layOutNodes(nodes.map(({ name }) => name), isCut);
    const hint = act === null ? "" : " Drag from one node to another to cut their link.";
    const label = `${nodes.length} nodes.${hint}`;
    return html`
      <svg class=${pick
        ? "ring picking"
        : "ring"} viewBox="0 0 ${CANVAS_SIZE} ${CANVAS_SIZE}" role="group"
        aria-label=${label}
        onPointerMove=${this.onPointerMove} onPointerUp=${this.onPointerUp} onPointerLeave=${this
          .left}>
        ${this.links(nodes)}
        ${drag === null ? null : this.dragLine(drag)}
        ${flights.map((flight) => this.message(flight, nowMs))}
        ${nodes.map((node) => this.node(node))}
      </svg>
    `;
  }

  private links(nodes: readonly NodeView[]): VNode[] {
    const { isCut } = this.props;
    return nodes.flatMap((from, at) =>
      nodes.slice(at + 1).map((to) => {
        const [start, end] = [this.position(from.name), this.position(to.name)];
        const middle = between(start, end, 0.5);
        const isForwardCut = isCut(from.name, to.name);
        const isBackwardCut = isCut(to.name, from.name);
        const select = () => this.props.select({ kind: "link", from: from.name, to: to.name });
        return html`
          <g class="link" onClick=${select}>
            <line class="reach" x1=${start.x} y1=${start.y} x2=${end.x} y2=${end.y} />
            ${halfLink(middle, start, isBackwardCut)} ${halfLink(middle, end, isForwardCut)}
          </g>
        `;
      })
    );
  }

  private dragLine({ from, at }: Drag): VNode {
    const start = this.position(from);
    return html`<line class="rubber" x1=${start.x} y1=${start.y} x2=${at.x} y2=${at.y} />`;
  }

  private message(flight: ObservedMessage, nowMs: number): VNode {
    const { from, to, topic, sentMs, arrivesMs, fault, number } = flight;
    const elapsedFraction = this.props.reducedMotion
      ? 0.5
      : (nowMs - sentMs) / Math.max(0.001, arrivesMs - sentMs);
    const progress = Math.max(0, Math.min(1, elapsedFraction)) * (fault === null ? 1 : 0.5);
    const position = between(this.position(from), this.position(to), progress, NODE_RADIUS);
    const messageSelection = selectionOf(flight);
    const select = (event: PointerInput) => {
      event.preventDefault();
      this.props.select(messageSelection);
    };
    return html`
      <g key=${`m${number}`} class=${`message ${topic} ${fault === null ? "" : "lost"}`}
        transform=${`translate(${position.x} ${position.y})`} onPointerDown=${select}>
        <title>${messageSelection.title}</title>
        <circle class="reach" r="15" />
        ${outline(topic)}
      </g>
    `;
  }

  private node(node: NodeView): VNode {
    const { name, state, role, term, timer, faults, leaseMs, vote, tally } = node;
    const { x, y } = this.position(name);
    const { selection } = this.props;
    const selected = selection?.kind === "node" && selection.node === name;
    const classes = ["node", state, role, termClass(term), selected ? "selected" : ""].join(" ");
    const stateLabel = stateText(node);
    const onPointerDown = (event: PointerInput) => this.onPointerDown(event, name);
    const key = (event: KeyInput) => {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      this.choose(name);
    };
    return html`
      <g key=${name} class=${classes} transform=${`translate(${x} ${y})`} tabindex="0" role="button"
        aria-pressed=${selected} onPointerDown=${onPointerDown} onKeyDown=${key}>
        <circle class="body" r=${NODE_RADIUS} />
        <circle class="track" r=${NODE_RADIUS + 6} />
        ${timer === null ? null : arc(NODE_RADIUS + 6, timer.left)}
        <text class="name" y="-9">${name}</text>${" "}
        <text class="role" y="9">${stateLabel}</text>${" "}
        <text class="term" y="25">term ${term}</text>${" "}
        ${state === "running" && tally !== null
          ? voteTally(tally)
          : vote === null
          ? null
          : html`<text class="vote" y="66">voted ${vote}</text>`}${" "}
        ${faults.length === 0
          ? null
          : html`<text class="trouble" y="81">${faults.join(", ")}</text>`}
        ${leaseMs === null || leaseMs === 0 ? null : html`<text class="lease" y="81">lease</text>`}
      </g>
    `;
  }

  /** Handles a click on a node, which answers the open question or else selects the node. */
  private choose(node: string): void {
    const { pick, select } = this.props;
    if (pick) pick(node);
    else select({ kind: "node", node });
  }

  private onPointerDown(event: PointerInput, name: string): void {
    event.preventDefault();
    event.currentTarget.focus();
    this.setState({ drag: { from: name, at: this.position(name) } });
  }

  private readonly onPointerMove = (event: PointerInput): void => {
    const { drag } = this.state;
    if (drag !== null) this.setState({ drag: { ...drag, at: pointIn(event) } });
  };

  private readonly left = (): void => this.setState({ drag: null });

  /**
   * Ends a drag. Releasing on the starting node counts as a click, and releasing on another node
   * toggles their link.
   */
  private readonly onPointerUp = (event: PointerInput): void => {
    const { drag } = this.state;
    if (drag === null) return;
    this.setState({ drag: null });
    const { nodes, act, isCut } = this.props;
    const point = pointIn(event);
    const target = nodes.find(({ name }) => {
      const position = this.position(name);
      return Math.hypot(position.x - point.x, position.y - point.y) <= NODE_RADIUS + 8;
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

/** Draws the votes that a candidate has, and how many it needs. */
function voteTally({ votes, voters }: TallyView): VNode {
  const needed = Math.floor(voters / 2) + 1;
  const left = (at: number) => 14 * (at - voters / 2) + 1;
  const caption = votes >= needed ? "a majority" : `${votes} of ${needed} needed`;
  return html`
    <g class="tally">
      ${Array.from({ length: voters }, (_, at) =>
        html`
          <rect key=${at} class=${at < votes ? "counted" : ""} x=${left(at)} y="53" width="12"
            height="12" rx="2" />
        `)}
      <text class="vote" y="79">${caption}</text>
    </g>
  `;
}

/** Draws the half of a link that leads into a node, with a cross if that direction is cut. */
function halfLink(middle: Point, end: Point, cut: boolean): VNode {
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

/** Draws the remaining fraction of a timer as an arc that starts at the top. */
function arc(radius: number, left: number): VNode {
  const length = 2 * Math.PI * radius;
  return html`
    <circle class="timer" r=${radius} transform="rotate(-90)" stroke-dasharray=${length}
      stroke-dashoffset=${length * (1 - left)} />
  `;
}

function pointIn({ currentTarget, clientX, clientY }: PointerInput): Point {
  const { left, top, width, height } = currentTarget.getBoundingClientRect();
  // The square drawing is centred in its element.
  const scale = CANVAS_SIZE / Math.min(width, height);
  return {
    x: CANVAS_SIZE / 2 + (clientX - left - width / 2) * scale,
    y: CANVAS_SIZE / 2 + (clientY - top - height / 2) * scale,
  };
}
