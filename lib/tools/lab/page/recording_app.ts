/** Shows a recording: the same drawings as the lab, without anything to change. */

import { Component, type ComponentChildren, html } from "./preact.ts";
import { type Failure, failureOf } from "../../failure/failure.ts";
import type { Recording } from "../../failure/recording.ts";
import { failureHtml } from "../../failure/view.ts";
import { votesIn } from "../../failure/votes.ts";
import {
  recordedCut,
  recordedEvents,
  recordedFlights,
  recordedNodes,
} from "../engine/recording.ts";
import { browser } from "./browser.ts";
import { Transport } from "./controls.ts";
import { Feed } from "./feed.ts";
import { Logs } from "./logs.ts";
import { LONGEST_FRAME_MS, type Selection, SHOWN_ENTRIES } from "./player.ts";
import { Ring } from "./ring.ts";

export class RecordingApp extends Component<{ readonly recording: Recording }> {
  private readonly recording = { ...this.props.recording, votes: votesIn(this.props.recording) };
  private readonly failure: Failure = failureOf(this.recording);
  private nowMs = this.failure.step.atMs;
  private playing = false;
  private speed = 0.2;
  private lastFrameMs = 0;
  private selection: Selection | null = null;
  private readonly still = browser.matchMedia("(prefers-reduced-motion: reduce)").matches;

  override componentDidMount(): void {
    browser.requestAnimationFrame(this.frame);
  }

  private readonly frame = (atMs: number): void => {
    const passedMs = Math.min(atMs - this.lastFrameMs, LONGEST_FRAME_MS);
    this.lastFrameMs = atMs;
    if (this.playing) this.show(this.nowMs + passedMs * this.speed);
    browser.requestAnimationFrame(this.frame);
  };

  private show(atMs: number): void {
    const { endMs } = this.recording;
    this.nowMs = Math.max(0, Math.min(endMs, atMs));
    if (this.nowMs === endMs) this.playing = false;
    this.setState({});
  }

  /** Goes to the first of some moments that is later than now. */
  private next(moments: readonly number[]): void {
    this.playing = false;
    this.show(Math.min(Infinity, ...moments.filter((atMs) => atMs > this.nowMs)));
  }

  override render(): ComponentChildren {
    const { recording, nowMs, playing, speed, selection } = this;
    const nodes = recordedNodes(recording, nowMs, SHOWN_ENTRIES);
    const select = (selection: Selection) => {
      this.selection = selection;
      this.setState({});
    };
    const toggle = () => {
      if (!playing && nowMs === recording.endMs) this.nowMs = 0;
      this.playing = !playing;
      this.setState({});
    };
    const setSpeed = (speed: number) => {
      this.speed = speed;
      this.setState({});
    };
    const moments = [...recording.states, ...recording.applied].map(({ atMs }) => atMs);
    return html`
      <header class="top">
        <h1>trilog <span>lab</span></h1>
        <p class="title">${recording.title}</p>
      </header>
      <main class="one broken">
        <div class="card across" dangerouslySetInnerHTML=${{ __html: failureHtml(this.failure) }} />
        <section class="card stage" aria-label="Servers">
          <${Ring} nodes=${nodes} flights=${recordedFlights(recording, nowMs)} nowMs=${nowMs}
            isCut=${(from: string, to: string) => recordedCut(recording, nowMs, from, to)}
            selection=${selection} still=${this.still} select=${select} act=${null} />
          <${Logs} nodes=${nodes} selection=${selection} select=${select} />
        </section>
        <div class="side">
          <section class="card inspector" aria-label="Message" aria-live="polite">
            <h2>Message</h2>
            <p>${selection?.kind === "note"
              ? selection.title
              : "Click a message to read what was sent."}</p>
          </section>
          <${Feed} events=${recordedEvents(recording, nowMs)} select=${select} />
        </div>
      </main>
      <${Transport} player=${{ playing, speed, nowMs, reachedMs: recording.endMs }} toggle=${toggle}
        step=${() => this.next(moments)} setSpeed=${setSpeed}
        stepMessage=${() => this.next(recording.calls.map(({ sentMs }) => sentMs))}
        seek=${(atMs: number) => this.show(atMs)} />
    `;
  }
}
