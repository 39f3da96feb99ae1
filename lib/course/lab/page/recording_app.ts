/**
 * This module contains the root component for a recorded run. It shows the same views as the lab,
 * but read-only.
 */

import { Component, type ComponentChildren, html } from "./preact.ts";
import { type Failure, failureOf } from "../../../verify/failure/failure.ts";
import type { Recording } from "../../../verify/failure/recording.ts";
import { failureHtml } from "../../../verify/failure/view.ts";
import { votesIn } from "../../../verify/failure/votes.ts";
import {
  recordedCut,
  recordedEvents,
  recordedFlights,
  recordedNodes,
} from "../engine/recording.ts";
import { browser } from "./browser.ts";
import { PlaybackControls } from "./controls.ts";
import { Feed } from "./feed.ts";
import { Logs } from "./logs.ts";
import { MAX_FRAME_MS, type Selection, SHOWN_ENTRIES } from "./player.ts";
import { Ring } from "./ring.ts";

export class RecordingApp extends Component<{ readonly recording: Recording }> {
  private readonly recording = { ...this.props.recording, votes: votesIn(this.props.recording) };
  private readonly failure: Failure = failureOf(this.recording);
  private nowMs = this.failure.step.atMs;
  private playing = false;
  private speed = 0.2;
  private lastFrameMs = 0;
  private selection: Selection | null = null;
  private readonly reducedMotion = browser.matchMedia("(prefers-reduced-motion: reduce)").matches;

  override componentDidMount(): void {
    browser.requestAnimationFrame(this.frame);
  }

  private readonly frame = (atMs: number): void => {
    const elapsedMs = Math.min(atMs - this.lastFrameMs, MAX_FRAME_MS);
    this.lastFrameMs = atMs;
    if (this.playing) this.show(this.nowMs + elapsedMs * this.speed);
    browser.requestAnimationFrame(this.frame);
  };

  private show(atMs: number): void {
    const { endMs } = this.recording;
    this.nowMs = Math.max(0, Math.min(endMs, atMs));
    if (this.nowMs === endMs) this.playing = false;
    this.setState({});
  }

  /** Seeks to the earliest of the given times that is after the current time. */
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
            selection=${selection} reducedMotion=${this.reducedMotion}
            select=${select} act=${null} />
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
      <${PlaybackControls} player=${{
        playing,
        speed,
        nowMs,
        reachedMs: recording.endMs,
      }} toggle=${toggle}
        step=${() => this.next(moments)} setSpeed=${setSpeed}
        stepMessage=${() => this.next(recording.calls.map(({ sentMs }) => sentMs))}
        seek=${(atMs: number) => this.show(atMs)} />
    `;
  }
}
