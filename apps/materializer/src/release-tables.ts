import { isDeepStrictEqual } from 'node:util';
import { toTidelineError } from '#kernel';
import { rowFilterOf, type Progress } from '#view-files';
import { followedTopicOf, isLasting, topicOfSource, type DeclaredTopic, type DerivedPlan } from '#views';
import type { Upstream } from './derived/upstream.js';
import type { PlannedCode } from './planned-code.js';
import { joinedProgress } from './release-progress.js';

const DRAIN_MS = 1_000;

/** Why a topic lacks rows of its table until somebody acts. */
interface Outage {
  /** With `left out`, the intake goes on without some rows, and a view of the release halts for that. */
  readonly kind: 'stopped' | 'left out';
  readonly reason: string;
}

/** Returns all of a declaration that decides which rows and columns the intake gives its topic. */
const readingOf = (declared: DeclaredTopic): unknown => {
  const filter = rowFilterOf(declared);
  return [followedTopicOf(declared), filter?.id, filter?.schemaId];
};

/**
 * Tells how far the followed topics that a release changes have got with their tables.
 *
 * A release usually waits until these topics have all rows, so that its views are built and checked before the switch. But until the
 * switch, the intake reads a table by the serving declaration. If that no longer fits the table, as after a column was renamed, the rows can
 * come only after the switch. So a release that reads such a table differently *mends* its topic: it switches without the topic and the
 * views that are down with it, and waits for them afterwards.
 */
export class ReleaseTables {
  /** The followed topics that the release adds or changes. */
  private readonly changed: string[] = [];
  /** The topics whose tables the release reads differently, until they have their rows after the switch. */
  private readonly reread = new Set<string>();
  /** Those of them that the release mends. */
  private readonly mended = new Map<string, Outage['kind']>();
  /** The topics for whose left-out rows a view of the release halts. */
  private readonly halting: ReadonlySet<string>;
  private lastAnswer: Progress = { faults: [], waits: ['the tables are being read'] };
  private isAsking = false;

  constructor(
    private readonly upstream: Pick<Upstream, 'lackOf'>,
    serving: ReadonlyMap<string, DeclaredTopic>,
    next: Pick<PlannedCode, 'topics' | 'views'>,
  ) {
    this.halting = new Set([...next.views.derived.values()].flatMap(([{ haltingTopics }]) => [...haltingTopics]));
    for (const [name, declared] of next.topics) {
      const before = serving.get(name);
      if (followedTopicOf(declared) === null || declared === before) continue;
      const wasFollowed = before !== undefined && followedTopicOf(before) !== null;
      this.changed.push(name);
      if (wasFollowed && !isDeepStrictEqual(readingOf(before), readingOf(declared))) this.reread.add(name);
    }
  }

  /** Tells whether the build may begin. */
  async beforeBuild(): Promise<Progress> {
    return this.progressOf(this.changed, (topic, outage) => {
      if (outage === null) this.mended.delete(topic);
      else if (this.reread.has(topic)) this.mended.set(topic, outage.kind);
      // A topic with left-out rows is current, and the views that halt for them report that themselves.
      else if (outage.kind === 'stopped') return [outage.reason];
      return [];
    });
  }

  /** Whether a view can have no right rows until a mended topic has its own. Its faults say nothing of the release until then. */
  holdsUp({ sources, haltingTopics }: DerivedPlan): boolean {
    return sources.map(topicOfSource).some((topic) => {
      const outage = this.mended.get(topic);
      return outage === 'stopped' || (outage === 'left out' && haltingTopics.has(topic));
    });
  }

  /**
   * Tells whether the topics have got their rows by the new declarations, as of the intake's last answer. A new filter meets the table only
   * now, so its faults show here. The intake is asked again for the next call.
   */
  afterSwitch(): Progress {
    if (this.reread.size === 0) return { faults: [], waits: [] };
    if (!this.isAsking) void this.askAfterSwitch();
    return this.lastAnswer;
  }

  private async askAfterSwitch(): Promise<void> {
    this.isAsking = true;
    this.lastAnswer = await this.progressOf([...this.reread], (topic, outage) => {
      if (outage !== null) return [outage.reason];
      this.reread.delete(topic);
      this.mended.delete(topic);
      return [];
    });
    this.isAsking = false;
  }

  /** Drains the topics. `faultsOf` judges each one that is current or has an outage, and the release waits for the others. */
  private async progressOf(
    topics: readonly string[],
    faultsOf: (topic: string, outage: Outage | null) => string[],
  ): Promise<Progress> {
    const ofTopic = (topic: string): Promise<Progress> =>
      this.upstream.lackOf(topic, DRAIN_MS).then(
        (reason) => {
          const outage: Outage | null =
            reason !== null && this.halting.has(topic) ? { kind: 'left out', reason } : null;
          return { faults: faultsOf(topic, outage), waits: [] };
        },
        (thrown: unknown) => {
          const error = toTidelineError(thrown);
          if (!isLasting(error)) return { faults: [], waits: [error.message] };
          return { faults: faultsOf(topic, { kind: 'stopped', reason: error.message }), waits: [] };
        },
      );
    return joinedProgress(await Promise.all(topics.map(ofTopic)));
  }
}
