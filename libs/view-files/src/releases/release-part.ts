import type { LogPorts } from '#command-log';
import { allowsTrimming, birthOf, isTidelineError, toTidelineError, type Clock } from '#kernel';
import { versionedViewsOf, type VersionedView } from '#views';
import type { LoadedDeclarations } from '../exported-declarations.js';
import type { CodeHost, Progress } from './code-host.js';
import { codeOfRelease, type LoadedCode } from './loaded-code.js';
import type { KnownRelease, ReleaseAssignment, Report, Step } from './release-history.js';
import type { ReleaseLog } from './release-log.js';
import { faultOfOthers, hostsOf, mayBuild, maySwitch, stoppedText, wasRunningCode } from './release-turns.js';
import {
  assignVersions,
  changesBetween,
  refusedRelease,
  releaseRule,
  removedBetween,
  withStored,
  type LogState,
  type VersionedCode,
} from './version-assignment.js';

const PROGRESS_EVERY_MS = 2_000;
/** The next host begins when this one is ready, or has built for this long. */
const STEADY_MS = 20_000;
/** After a switch, a view or a table snapshot that has made no progress for this long is reported to the command, which would otherwise wait for ever. */
const SETTLE_MS_MAX = 300_000;
/** A process learns a little late that a host is back from a restart, and must not take it for one that the release has ended. */
const ABSENT_MS_MIN = 4_000;
const TEXT_CHARS_MAX = 2_000;

/** The process that takes part in a release. */
export interface Participant {
  /** Its name in the reports. */
  readonly name: string;
  readonly ports: LogPorts;
  readonly host: CodeHost;
  readonly log: ReleaseLog;
  readonly clock: Clock;
  readonly isClosed: () => boolean;
  /** Returns the code that it serves. */
  readonly current: () => LoadedCode;
  load(release: KnownRelease): Promise<LoadedDeclarations>;
}

/** How far the process has got. The host has prepared the code of `prepared` and `building`. */
export type PartState =
  | { readonly kind: 'new' }
  | { readonly kind: 'prepared'; readonly code: LoadedCode }
  | { readonly kind: 'building'; readonly code: LoadedCode; readonly sinceMs: number }
  | { readonly kind: 'switched'; readonly sinceMs: number; readonly waits?: string }
  | { readonly kind: 'over' };

export const isPassing = (error: unknown): boolean =>
  isTidelineError(error) && (error.retriable || error.code === 'timeout');

/** Returns why the step has failed, or null. An error that passes by itself is no fault of the release, and is thrown. */
export const faultOf = async (step: () => Promise<void>): Promise<string | null> => {
  try {
    await step();
    return null;
  } catch (error) {
    if (isPassing(error)) throw error;
    return toTidelineError(error).message.slice(0, TEXT_CHARS_MAX);
  }
};

/**
 * One process's part in one release. Each call looks at the history and takes the step that is due, so any step can be repeated.
 *
 *     1. The first host loads the release, and assigns the versions. Then the other processes load it.
 *     2. The hosts create its new topics, and build its changed views beside the serving ones. See `mayBuild` for their order.
 *     3. The host that finds all processes ready appends the switch. Any process that finds a fault abandons the release.
 *     4. Each process changes its code in the turn in which it reads the switch. The streams are handed over after that.
 */
export class ReleasePart {
  private readonly seenMs: number;
  /** The time since which another host seems to have stopped, or to take no part; null while none does. */
  private absentSinceMs: number | null = null;
  private reported: (Report & { readonly atMs: number }) | null = null;

  constructor(
    private readonly process: Participant,
    readonly release: KnownRelease,
    public state: PartState = { kind: 'new' },
  ) {
    this.seenMs = this.nowMs;
  }

  private get nowMs(): number {
    return this.process.clock.monotonicMs();
  }

  /** False once the release is decided, or the process stops. It may change at every `await`. */
  private get goesOn(): boolean {
    return this.release.state === 'staged' && !this.process.isClosed();
  }

  /** Takes the next step before the switch. */
  async advance(): Promise<void> {
    const { log, ports, name } = this.process;
    const { release, state } = this;
    const { number } = release.proposal;
    const hosts = hostsOf(ports.cluster!.describe());
    const ageMs = this.nowMs - this.seenMs;
    // This comes before the step, which would otherwise run the code that has just ended another host.
    const hasStopped = this.reported === null && wasRunningCode(release, name);
    const ofOthers = hasStopped ? stoppedText(name) : faultOfOthers(release, hosts, ageMs);
    this.absentSinceMs = ofOthers === null ? null : (this.absentSinceMs ?? this.nowMs);
    if (this.absentSinceMs !== null && !hasStopped && this.nowMs - this.absentSinceMs < ABSENT_MS_MIN) return;
    if (ofOthers !== null) return log.append({ type: 'abandoned', number, why: ofOthers });
    const fault = await faultOf(() => (state.kind === 'new' ? this.prepare(hosts[0]) : this.build()));
    if (!this.goesOn) return;
    if (fault !== null) return log.append({ type: 'abandoned', number, why: `${name}: ${fault}` });
    if (
      !ports.beats ||
      this.reported?.step !== 'ready' ||
      !maySwitch(release, hostsOf(ports.cluster!.describe()), ageMs)
    )
      return;
    await log.append({ type: 'switched', number });
    await log.trim();
  }

  private async prepare(firstHost: string | undefined): Promise<void> {
    const { log, host, name } = this.process;
    const { release } = this;
    if (release.assignment === null && firstHost !== name) return this.report('waiting');
    await this.report('loading');
    const loaded = await this.process.load(release);
    if (release.assignment === null && this.goesOn) {
      assertNoFault({ faults: await host.earlyFaultsOf(loaded), waits: [] });
      const assignment = await this.assign(versionedViewsOf(loaded.definitions));
      await log.append({ type: 'assigned', number: release.proposal.number, ...assignment });
    }
    if (!this.goesOn) return;
    const code = codeOfRelease(loaded, release.assignment!, release.proposal);
    host.prepare(code);
    this.state = { kind: 'prepared', code };
    await this.report('loaded');
  }

  /** @throws (rejects) TidelineError `bad-request` if the release would lose something that the user has not given up */
  private async assign(views: readonly VersionedView[]): Promise<ReleaseAssignment> {
    const { log, ports, host } = this.process;
    const { proposal } = this.release;
    const { serving, lastAssignment } = log.history;
    const current = this.process.current();
    const known: VersionedCode = {
      views: serving?.proposal.id === current.release?.id ? current.views : [],
      versions: (serving?.assignment ?? current).versions,
      removed: (serving?.assignment ?? current).removed,
      highest: (lastAssignment ?? current).highest,
    };
    const last = withStored(known, host.storedVersions());
    const names = views.map(({ name }) => name);
    const unknown = [...proposal.keepStates, ...proposal.forget].find((name) => !names.includes(name));
    if (unknown !== undefined) throw refusedRelease(`the release has no view ${unknown}. It has: ${names.join(', ')}`);
    const logs = new Map<string, LogState>();
    for (const topic of new Set(views.flatMap(({ countedTopics }) => countedTopics)))
      logs.set(topic, await logStateOf(ports, topic));
    const assignment = assignVersions(
      views,
      last,
      releaseRule(proposal, (topic) => logs.get(topic)!),
    );
    const removed = removedBetween(last.versions, assignment.versions);
    if (removed.length > 0 && !proposal.allowsRemovals)
      throw refusedRelease(`the release would remove these views: ${removed.join(', ')}. To confirm that, pass --yes`);
    return { ...assignment, changes: changesBetween(last.versions, assignment.versions) };
  }

  private async build(): Promise<void> {
    const { host, ports } = this.process;
    const { release } = this;
    if (this.state.kind === 'prepared') {
      const { code } = this.state;
      if (ports.beats && !mayBuild(release, ports.beats.node, ports.cluster!.describe())) return this.report('loaded');
      const { waits } = assertNoFault(await host.topicsProgress());
      if (!this.goesOn) return;
      await this.report(waits.length === 0 ? 'building' : 'loaded', waits.join(', '));
      if (waits.length > 0 || !this.goesOn) return;
      this.state = { kind: 'building', code, sinceMs: this.nowMs };
      host.build();
    }
    if (this.state.kind !== 'building') return;
    const { waits, isIdle = false } = assertNoFault(host.buildProgress(release.proposal));
    const isSteady = isIdle || this.nowMs - this.state.sinceMs > STEADY_MS || this.reported?.step !== 'building';
    await this.report(waits.length === 0 ? 'ready' : isSteady ? 'steady' : 'building', waits.join(', '));
  }

  /** Acts on the release's decision. Returns the code if the process has switched to it in this call. */
  followDecision(): LoadedCode | null {
    const { host } = this.process;
    const { release, state } = this;
    if (release.state === 'staged' || state.kind === 'switched' || state.kind === 'over') return null;
    if (state.kind === 'new' || release.state !== 'serving') {
      this.state = { kind: 'over' };
      if (state.kind !== 'new') host.discard();
      return null;
    }
    // Without a staged build, the old versions would go on answering until the new ones have caught up.
    if (state.kind === 'prepared') host.build();
    host.serve();
    this.state = { kind: 'switched', sinceMs: this.nowMs };
    return state.code;
  }

  /** Tells the command when this process answers by the release. */
  async settle(): Promise<void> {
    if (this.state.kind !== 'switched') return;
    const { faults, waits } = this.process.host.servingProgress();
    // The text has the numbers of a build or a table snapshot, so it changes while those advance.
    if (waits.join() !== this.state.waits) this.state = { kind: 'switched', sinceMs: this.nowMs, waits: waits.join() };
    const isLate = this.nowMs - this.state.sinceMs > SETTLE_MS_MAX;
    if (faults.length === 0 && waits.length > 0 && !isLate) return this.report('ready', waits.join(', '));
    const text = [...faults, ...waits].join('; ');
    await this.report(text === '' ? 'serving' : 'failing', text);
    this.state = { kind: 'over' };
  }

  async report(step: Step, text = ''): Promise<void> {
    const { reported, release } = this;
    const report = { step, text: text.slice(0, TEXT_CHARS_MAX) };
    if (reported?.step === step && (reported.text === report.text || this.nowMs - reported.atMs < PROGRESS_EVERY_MS))
      return;
    // The append may take effect although it fails. The next call must not take that report for one of an earlier process.
    this.reported ??= { step: 'waiting', text: 'unsent', atMs: -Infinity };
    await this.process.log.append({
      type: 'report',
      number: release.proposal.number,
      by: this.process.name,
      ...report,
    });
    this.reported = { ...report, atMs: this.nowMs };
  }
}

const assertNoFault = (progress: Progress): Progress => {
  if (progress.faults.length > 0) throw refusedRelease(progress.faults.join('; '));
  return progress;
};

/** A topic that the release adds has lost nothing. */
const logStateOf = async ({ log, cluster }: LogPorts, name: string): Promise<LogState> => {
  const topic = log.topics.find((each) => each.name === name);
  let isWhole = topic?.external?.compacts !== true;
  for (let partition = 0; isWhole && partition < (topic?.partitions ?? 0); partition++)
    isWhole =
      (await log.extent({ topic: name, partition })).firstOffset <= (birthOf(topic!, partition)?.fence ?? 0) + 1;
  const { retention } = cluster!.describe().topics.find((each) => each.name === name) ?? {};
  const hasRetention = retention !== undefined && allowsTrimming(retention);
  return { isWhole, hasRetention, isExternal: topic?.external !== undefined };
};
