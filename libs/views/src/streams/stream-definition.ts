import { viewOfStream } from '#kernel';
import type { Delays } from '#wire';
import { messageOf } from '../boundary/boundary.js';
import { DECLARED_AT } from '../boundary/places.js';
import { inputsOf, type ChainStep, type EventsStep } from '../derived/steps.js';
import { ProjectionDefinition, STATE_BYTES_MAX, emptyView, type JsonLimit } from '../projection/definition.js';
import { madeJson, type StateForms } from '../projection/migration.js';
import { untypedRuleOf, type UntypedRule } from '../projection/untyped-records.js';
import { isDeclaredTopic, nameOfTopic, type DeclaredTopic } from '../topics/topic.js';
import { codeOfUpgrade } from '../topics/upgrade.js';
import { isClockNote } from './clock-note.js';
import { FULL_KEYS_NOTE } from './full-keys.js';
import { limitOfTables } from './large-states.js';
import { LATE_NOTE } from './late-list.js';
import { STATE_SIZES } from './state-table.js';
import { isTable, madeTable, shownEntry, tableOfJson, tableValueOf } from './stored-states.js';
import { StreamChain, viewOfLookup } from './stream-chain.js';
import { earlierPositionsOf, likelyPositionsOf, type Column } from './stream-columns.js';
import { stepsUpTo, type FoldStep, type StreamStep } from './stream-steps.js';
import { WAITING_NOTE } from './waiting-events.js';

/** The shape of a stream that has no fold. */
const STATELESS = 'none';

/** The form of an earlier version's states. */
export interface StatesForm {
  readonly shape: string;
  /** Null for a fold without columns, and for states that only 0.4.0 has had. */
  readonly columns: readonly Column[] | null;
  /** False if another host may have the same states without their columns. It would take them by position. */
  readonly isKnownToAll?: boolean;
}

const withoutColumns = (shape: string): string => shape.slice(0, shape.lastIndexOf(' '));

/** Returns the user's functions and values in a chain, without those of the views that it looks up. */
const codeOf = (step: ChainStep): unknown[] => {
  if (step.kind === 'view') return [step.options.name];
  const before = inputsOf(step).flatMap(codeOf);
  if (step.kind === 'fold') return [...before, ...step.code];
  if (step.kind === 'lookup') return [...before, step.on, step.combine];
  if (step.kind === 'events') return [step.topic, step.type, ...codeOfUpgrade(step.declared)];
  if (step.kind === 'table') return [step.view, ...codeOfUpgrade(step.declared)];
  return 'apply' in step ? [...before, step.kind, step.apply] : before;
};

/**
 * A stream's validated declaration. A stream is a projection of its source whose events also give records. Its states are those of its
 * fold, and it has a projection's snapshots, digests and dead letters.
 */
export class StreamDefinition extends ProjectionDefinition {
  override readonly code: readonly unknown[];
  override readonly untyped: UntypedRule;
  override readonly keepsValues: boolean;
  /** The topic that the stream appends to. */
  readonly target: string;
  /** The topic for its late events, or null. */
  readonly lateTo: string | null;
  /** The target, and the topic of `lateTo` if there is one. */
  readonly writtenTopics: readonly string[];
  /** Differs between versions that cannot read each other's states. */
  readonly shape: string;
  /** The columns of its sessions or final windows. */
  readonly columns: readonly Column[] | null;
  /** The views whose rows the stream looks up. */
  readonly lookedUp: readonly string[];
  readonly chain: StreamChain;
  /** Returns the delays of the stream's records, given those of its events. */
  readonly delaysAfter: (delays: Delays) => Delays;
  /** Whether a user's function may choose the timestamps of the stream's records. */
  readonly restamps: boolean;
  /** Whether the state goes by the events' timestamps, or only by their order. It does neither if its call has the option `at`. */
  readonly goesBy: 'timestamps' | 'order' | null;
  /** The source's declaration if it has the option `at`, and otherwise null. */
  readonly timedTopic: DeclaredTopic | null;
  /** The declarations of the source and the written topics, as far as the stream was given them. */
  readonly declaredTopics: readonly DeclaredTopic[];
  /** Whether this version computes its first states from the log, if that is whole. Otherwise it takes those of the version before. */
  recomputes = false;
  private readonly openTable: FoldStep['openTable'];

  /** `stream` has passed `checkStream`. @throws TidelineError `bad-option` */
  constructor(readonly stream: StreamStep) {
    const { name, version, from, onError = 'dead-letter', type, lateTo, [DECLARED_AT]: place = null } = stream.options;
    const steps = stepsUpTo(stream.input);
    const source = steps[0] as EventsStep;
    const fold = steps.find((step): step is FoldStep => step.kind === 'fold');
    const optional = { ...(from && { from }), ...(fold?.ttlMs !== undefined && { ttlMs: fold.ttlMs }) };
    const options = {
      name: viewOfStream(name),
      version,
      onError,
      topic: source.topic,
      ...optional,
      [DECLARED_AT]: place,
    };
    // The sides of a join have different types.
    super(emptyView(options, steps.some(({ kind }) => kind === 'either') ? undefined : source.type));
    this.untyped = untypedRuleOf(source.declared);
    this.target = nameOfTopic(stream.target);
    this.lateTo = lateTo === undefined ? null : nameOfTopic(lateTo);
    this.writtenTopics = this.lateTo === null ? [this.target] : [this.target, this.lateTo];
    this.shape = fold?.shape ?? STATELESS;
    this.columns = fold?.columns ?? null;
    this.keepsValues = fold?.keepsValues === true;
    this.openTable = fold?.openTable;
    this.restamps = fold?.call === 'fold' || fold?.hasAt === true;
    const isByOrder = fold?.call === 'fold' || fold?.call === 'deduplicate';
    this.goesBy = fold === undefined || fold.hasAt === true ? null : isByOrder ? 'order' : 'timestamps';
    this.timedTopic = source.declared?.at === undefined ? null : source.declared;
    this.declaredTopics = [source.declared, stream.target, lateTo].filter(isDeclaredTopic);
    // A timer of a user's fold gives its records its own time.
    const ofUsers = (delays: Delays): Delays => (fold?.expired ? { ...delays, minMs: 0 } : delays);
    this.delaysAfter = fold?.delaysAfter ?? ofUsers;
    this.lookedUp = steps.flatMap((step) => (step.kind === 'lookup' ? viewOfLookup(step) : []));
    this.boundary.sources = [this.topic, ...this.lookedUp];
    const at = this.timedTopic === null ? [] : [this.timedTopic.at];
    this.code = [...codeOf(stream.input), fold?.ttlMs, this.target, type, ...this.writtenTopics.slice(1), ...at];
    this.chain = new StreamChain(stream, this);
  }

  get isStateless(): boolean {
    return this.shape === STATELESS;
  }

  /**
   * Returns why this version cannot take over the states of that one. Otherwise it returns the earlier position of each column, or null if
   * the states keep their form.
   */
  takeOver(version: number, { shape, columns, isKnownToAll = true }: StatesForm): string | readonly number[] | null {
    const { migrate } = this.stream.options;
    const own = withoutColumns(shape) === withoutColumns(this.shape) ? this.columns : null;
    if (migrate?.from === version) return own && columns && isKnownToAll ? likelyPositionsOf(own, columns) : null;
    if (migrate !== undefined)
      return `migrates from version ${migrate.from}, but the states are those of version ${version}: remove migrate, or give it from: ${version}`;
    const unreadable = (why: string): string =>
      `cannot read the states of version ${version}${why}: give it migrate: { from: ${version}, state }, where state converts a state or returns null to drop it`;
    if (columns === null || own === null) return shape === this.shape ? null : unreadable('');
    const positions = earlierPositionsOf(own, columns);
    const remedy = isKnownToAll ? '. With state: (old) => old, that column begins empty in the open ones' : '';
    if (typeof positions === 'string') return unreadable(`, since ${positions}`) + remedy;
    if (positions.length === columns.length && positions.every((at, i) => at === i)) return null;
    if (isKnownToAll) return positions;
    return `cannot reorder or remove columns of version ${version}, which has stopped before all nodes ran 0.5.0: release the earlier columns as a higher version, and change them after the upgrade`;
  }

  isVersionOf({ name, version }: StreamDefinition): boolean {
    return name === this.name && version === this.version;
  }

  hasCodeOf({ code }: StreamDefinition): boolean {
    return String(code) === String(this.code);
  }

  override inherits(note: string): boolean {
    return isClockNote(note) || note === WAITING_NOTE || note === FULL_KEYS_NOTE || note === LATE_NOTE;
  }

  protected override get migrationLimit(): JsonLimit {
    return this.openTable === undefined ? super.migrationLimit : limitOfTables();
  }

  /** Returns the forms for `migrateStates`. `hasOwnTime` is true of the earlier version only if all hosts know tables. */
  formsAfter({ hasOwnTime }: { readonly hasOwnTime: boolean }): StateForms {
    const { openTable, stream } = this;
    return {
      unchanged: (entry, ttlMs) =>
        isTable(entry) && stream.options.migrate === undefined ? madeTable(tableValueOf(entry), ttlMs) : null,
      jsonOf: (entry) => shownEntry(entry).value,
      *madeOf(json, ttlMs) {
        if (hasOwnTime && openTable !== undefined && json.length > STATE_SIZES.jsonBytesMax) {
          try {
            return madeTable(yield* tableOfJson(json, openTable), ttlMs);
          } catch (thrown) {
            return `the fold cannot keep this state: ${messageOf(thrown)}`;
          }
        }
        if (json.length <= STATE_BYTES_MAX || openTable === undefined) return madeJson(json, ttlMs);
        return `the state would have ${json.length} bytes, the limit is ${STATE_BYTES_MAX} until all nodes run 0.5.0`;
      },
    };
  }

  protected override migrated(old: object, key: string): unknown {
    const { migrate } = this.stream.options;
    const next = migrate === undefined ? old : migrate.state(old as never, key);
    if (next !== null && this.isStateless) throw new TypeError('this version has no states, so migrate returns null');
    return next;
  }
}
