import type { ClusterAdmin, Beats } from '#command-log';
import { LEVEL_OF, NO_NODE, nodeStopping, toTidelineError } from '#kernel';
import { LINEARIZABLE } from '#view-reads';
import { ConstraintAudit, namesOfConstraints, type Breach, type StoredEntries, type DeclaredTopics } from '#views';
import type { NodeProblem } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { ReadPath } from '../service/reads/read-path.js';
import { isMissingTopic } from './guarded-reads.js';
import { shapeOf, shapeProblems } from '../service/topic-shapes.js';

const LOOK_EVERY_MS = 2_000;
/** The pause between looks while the constraints wait for a cluster that is starting, or for the first audit. */
const FIRST_LOOKS_MS = 200;
const FIRST_LOOKS = 25;
/** An audit is repeated for what no report reveals, such as a gateway of 0.4.0. It then takes at most this part of the time. */
const AUDIT_EVERY_MS = 600_000;
const AUDIT_SHARE = 1 / 200;
/** The part of the time that audits take while entries are being mended. */
const MENDING_SHARE = 1 / 5;
const PAGE = {
  selection: { kind: 'scan', prefix: Buffer.alloc(0) },
  limit: 500,
  values: true,
  partition: null,
  bytesMax: 1024 * 1024,
} as const;

interface StatusParts {
  readonly declared: DeclaredTopics;
  readonly reads: ReadPath;
  readonly time: GatewayTime;
  readonly problemSources: Beats['problemSources'];
  readonly unreportedProblems: Beats['problemSources'];
}

/** The last audit of all topics. */
interface Audited {
  /** The constraints and topics that it was made for. */
  readonly subject: string;
  readonly endedMs: number;
  readonly tookMs: number;
}

/**
 * Keeps a problem in the cluster's status unless `unique` and `belongsTo` are known to hold:
 *
 *     some process lacks them ──► the stored entries are audited ──► they hold
 *       `constraints-pending`       `constraints-pending`    └─► `constraint-broken`, until the entries are mended
 *
 * Each gateway with constraints does this by itself. One that has just started knows nothing, so it covers a restore and its own past.
 *
 * While gateways differ, one with the constraints remembers an idempotency key at the coordinator, and one without them in the partition.
 * A write that is repeated through both can therefore take effect twice.
 */
export class ConstraintStatus implements StoredEntries {
  /** The reason why other processes may write without the constraints, or null. */
  private gap: string | null = null;
  private audited: Audited | null = null;
  private breaches: readonly Breach[] = [];
  /** The error of the last look, or null. */
  private failure: string | null = null;
  private looks = 0;
  private cancel: (() => void) | null = null;

  constructor(
    private readonly parts: StatusParts,
    private readonly cluster: ClusterAdmin,
  ) {}

  onModuleInit(): void {
    this.parts.problemSources.add(() => this.problems);
    this.lookAfter(FIRST_LOOKS_MS);
  }

  close(): void {
    this.cancel?.();
    this.cancel = null;
  }

  async *entries(topic: string): AsyncGenerator<{ readonly key: Buffer; readonly value: Buffer }> {
    for (let [after, more] = [null as Buffer | null, true]; more;) {
      if (this.cancel === null) throw nodeStopping();
      const page = await this.parts.reads
        .scan(SYSTEM_USER, topic, { ...PAGE, after }, LINEARIZABLE)
        .catch(noneIfMissing);
      yield* page?.entries ?? [];
      after = page?.entries.at(-1)?.key ?? after;
      more = page?.more ?? false;
      // The gateway's requests get their turn between two pages.
      await new Promise<void>((resolve) => this.parts.time.scheduler.defer(resolve));
    }
  }

  async get(topic: string, key: Buffer): Promise<{ readonly value: Buffer } | null> {
    return (await this.parts.reads.get(SYSTEM_USER, topic, key, LINEARIZABLE).catch(noneIfMissing))?.entry ?? null;
  }

  private get problems(): NodeProblem[] {
    const { constrained } = this.parts.declared;
    if (constrained.size === 0 && this.gap === null) return [];
    const { level, topics } = this.cluster.describe();
    const unaudited = `the stored entries are not checked yet${this.failure === null ? '' : `: ${this.failure}`}`;
    const reason =
      level < LEVEL_OF.constraints
        ? 'not all nodes run 0.5.0, and writes that need a check are refused until they do'
        : (this.gap ?? (this.audited?.subject === this.subject ? [] : unaudited));
    const pending = [reason, ...shapeProblems(constrained, topics.map(shapeOf))].flat();
    return [
      ...pending.map((why): NodeProblem => ({
        code: 'constraints-pending',
        view: '',
        detail: `unique and belongsTo do not hold yet: ${why}`,
      })),
      ...this.breaches.map(({ topic, constraint, count, of, example }): NodeProblem => ({
        code: 'constraint-broken',
        view: `${topic} ${constraint}`,
        detail: `${count} of ${of} entries of topic ${topic} break ${constraint}: ${example}. Change or delete such entries`,
      })),
    ];
  }

  private get subject(): string {
    const { constrained } = this.parts.declared;
    const own = this.cluster.describe().topics.filter(({ name }) => constrained.has(name));
    return JSON.stringify([namesOfConstraints(constrained), own.map(({ partitions }) => partitions[0].group)]);
  }

  private lookAfter(ms: number): void {
    this.cancel = this.parts.time.scheduler.after(ms, () => {
      const ended = (failure: string | null): void => {
        this.failure = failure;
        const isStarting =
          ++this.looks < FIRST_LOOKS && this.audited === null && this.parts.declared.constrained.size > 0;
        if (this.cancel !== null) this.lookAfter(isStarting ? FIRST_LOOKS_MS : LOOK_EVERY_MS);
      };
      this.look().then(
        () => ended(null),
        (error: unknown) => ended(toTidelineError(error).message),
      );
    });
  }

  private async look(): Promise<void> {
    const { declared, problemSources, unreportedProblems, time } = this.parts;
    const sendsBeats = problemSources !== unreportedProblems;
    const own = namesOfConstraints(declared.constrained);
    if (own.length === 0) [this.audited, this.breaches] = [null, []];
    if (this.cluster.describe().level < LEVEL_OF.constraints) return;
    this.gap = own.length === 0 && sendsBeats ? null : await this.gapOf(own, sendsBeats);
    if (this.gap !== null) this.audited = null;
    if (this.gap !== null || own.length === 0 || !(await this.isAuditDue())) return;
    const [{ subject }, startMs] = [this, time.clock.monotonicMs()];
    const breaches: Breach[] = [];
    for (const constraints of declared.constrained.values())
      breaches.push(...(await new ConstraintAudit(constraints, this).breaches()));
    const endedMs = time.clock.monotonicMs();
    [this.audited, this.breaches] = [{ subject, endedMs, tookMs: endedMs - startMs }, breaches];
  }

  private async gapOf(own: readonly string[], sendsBeats: boolean): Promise<string | null> {
    const others = await this.cluster.controller.declaredConstraints({ unreported: sendsBeats ? null : own });
    const all = [...new Set([own, ...others.map(({ constraints }) => constraints)].flat())].toSorted();
    const lacking = others.filter(({ constraints }) => all.some((name) => !constraints.includes(name)));
    if (lacking.length === 0) return null;
    const names = all.filter((name) => lacking.some(({ constraints }) => !constraints.includes(name)));
    const who = new Set(
      lacking
        .toSorted((a, b) => a.node - b.node)
        .map(({ node }) => (node === NO_NODE ? 'a separate gateway' : `node ${node}`)),
    );
    return `the declarations of ${[...who].join(', ')} lack ${names.join('; ')}. Give every process the same --views`;
  }

  private async isAuditDue(): Promise<boolean> {
    const { audited, breaches } = this;
    if (audited?.subject !== this.subject) return true;
    const sinceMs = this.parts.time.clock.monotonicMs() - audited.endedMs;
    if (sinceMs >= Math.max(AUDIT_EVERY_MS, audited.tookMs / AUDIT_SHARE)) return true;
    if (sinceMs < audited.tookMs / MENDING_SHARE) return false;
    return (await Promise.all(breaches.map(({ persists }) => persists()))).includes(false);
  }
}

const noneIfMissing = (error: unknown): null => {
  if (isMissingTopic(error)) return null;
  throw error;
};
