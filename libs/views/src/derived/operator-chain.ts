import { assert, partitionOf, viewOfStream } from '#kernel';
import { checkedKey, type ProjectionDefinition } from '../projection/definition.js';
import { bytesOfKey } from '../projection/key-text.js';
import { FEW_ROWS_MAX, PAIRS_MAX } from './busy-values.js';
import { resultDefinitionOf } from './chain-checks.js';
import { encodeWithDates } from './date-marks.js';
import { DeadRows, type StepFailures } from './dead-rows.js';
import { DerivedMap, type Ownership } from './derived-map.js';
import { DroppedChanges } from './dropped-changes.js';
import { During } from './during.js';
import { FilterRows } from './filter-rows.js';
import { askingForAliases, isGrouping, keyMakerOf, refusingDates, withoutAlias } from './foreign-keys.js';
import { GroupBy } from './group-by.js';
import { Grouping } from './grouping.js';
import { keysOfPair } from './join-texts.js';
import { Join, sourcesOf, type JoinOptions } from './join.js';
import type { FieldReader } from './narrow-rows.js';
import { NeededFields, isSchemaStep } from './needed-fields.js';
import { FlatMapRows, MapRows, returned, type Operator, type Sink, type Work } from './operator.js';
import { selectionOf } from './partials.js';
import type { DerivedPlan, PlannedSource } from './plan.js';
import type { SharedRows } from './shared-rows.js';
import { ScanPace } from './scan-pace.js';
import { SourceRows, type SourceLayout } from './source-rows.js';
import {
  eventsOf,
  hasPairs,
  type AggregateStep,
  type ChainStep,
  type JoinStep,
  type RowStep,
  type TableStep,
  type ValueJoinStep,
  type ViewStep,
} from './steps.js';
import { TableRows, type SchemaStep } from './table-rows.js';
import { UnfitRows } from './unfit-rows.js';
import { Union } from './union.js';
import { ValueJoin } from './value-join.js';

export interface DataflowLayout extends Ownership {
  /** The layout of each of the plan's sources, in their order. */
  readonly sources: readonly SourceLayout[];
  /** Whether the view's functions must never run on a former row, since they are impure. No source may then be read in place. */
  readonly isImpure?: boolean;
  /** Whether the functions must get whole rows, since one of them has used more of a row than its code shows. */
  readonly needsWholeRows?: boolean;
}

export interface DataflowOptions {
  /** Whether the caller replaces a view that `wantsBuild`. Default false. */
  readonly canRebuild?: boolean;
  /** The default is FEW_ROWS_MAX. A test with few rows lowers it. */
  readonly fewRowsMax?: number;
  /** With it, the view passes on only the fields that its functions read, and drops the changes that they cannot see. */
  readonly fieldsReadBy?: FieldReader;
  /** The rows that the host's views parse for each other. */
  readonly shared?: SharedRows;
}

type KeyedFunction = (row: unknown, key: string) => unknown;

/** The place of a step in a chain. */
interface Scope {
  /** The view whose chain has the step. */
  readonly view: ViewStep;
  /** Whether only the keys of this host's partitions are needed from the step. */
  readonly isOwnedOnly: boolean;
  /** Whether a table in PostgreSQL has a part in the step's rows. */
  readonly isFollowed: boolean;
  /** Whether the step's rows are groups that a join finds by key, so that they include aliases (foreign-keys.ts). */
  readonly hasAliases: boolean;
}

/** The operators of one derived view on one host. They are made from the steps of its plan, and connected. `Dataflow` runs them. */
export class OperatorChain {
  readonly sources: readonly SourceRows[];
  readonly result: DerivedMap;
  readonly deadRows: DeadRows;
  readonly unfitRows = new UnfitRows();
  readonly needed: NeededFields;
  readonly dropped: DroppedChanges;
  /** Each operator comes after those that it reads. */
  readonly operators: Operator[] = [];
  /** The operators whose changes a later one holds back, as a grouping does, or the right side of a join. */
  readonly deferred = new Set<Operator>();
  readonly groupings: GroupBy[] = [];
  readonly valueJoins: ValueJoin[] = [];
  readonly durings: During[] = [];
  /** The sources on the right side of a join. One of their rows may have a part in all rows of that join. */
  readonly rightSources = new Set<Operator>();
  /** The work that a change has left, which is done before the next one. */
  readonly leftovers: Work[] = [];
  /** A build merges its full batches before the next change (sorted-load.ts). A merge calls none of the user's functions. */
  readonly merges: Work[] = [];
  private readonly built: (Scope & { readonly step: ChainStep; readonly operator: Operator })[] = [];

  /** `isHalted` tells whether a join's value with too many pairs has halted the view. */
  constructor(
    private readonly plan: DerivedPlan,
    private readonly layout: DataflowLayout,
    private readonly options: DataflowOptions & { readonly isHalted: () => boolean },
  ) {
    const { step: view, result } = plan.definition;
    const { fieldsReadBy = null } = options;
    this.needed = new NeededFields(plan, layout.needsWholeRows === true ? null : fieldsReadBy);
    this.dropped = new DroppedChanges(result.boundary, fieldsReadBy !== null && layout.isImpure !== true);
    this.deadRows = new DeadRows(plan.sourceNames, result.boundary, () => {
      if (this.needed.miss !== null) throw this.needed.miss;
      this.dropped.checkTimes();
    });
    const scope = {
      view,
      isOwnedOnly: layout.owned.length < layout.partitions,
      isFollowed: plan.followsPostgres(view),
      hasAliases: false,
    };
    this.sources = plan.sources.map((source, i) => {
      const [unread, misplaced] = [0, 1].map(() => this.failuresOf(`table ${source.view}`, scope));
      return this.add(new SourceRows(source, layout.sources[i], { unread, misplaced }, this.merges, this.dropped));
    });
    const rows = this.build(view.input, scope);
    this.result = this.below(rows, new DerivedMap(result, layout, this.failuresOf('view', scope)));
    const pace = new ScanPace();
    for (const source of this.sources) source.open(layout.owned, pace);
    for (const operator of this.operators) operator.connect();
    for (const operator of this.operators.toReversed())
      for (const input of operator.inputs)
        if (this.deferred.has(operator) || operator.defers(input)) this.deferred.add(input);
  }

  private add<Added extends Operator>(operator: Added): Added {
    this.operators.push(operator);
    return operator;
  }

  private below<Added extends Operator & Sink>(input: Operator, operator: Added): Added {
    input.sinks.push(operator);
    return this.add(operator);
  }

  /** `input` gives the rows on which the step may fail. */
  private failuresOf(call: string, { view, isFollowed }: Scope, input?: Pick<Operator, 'wholeRowOf'>): StepFailures {
    const own = this.plan.definition.step;
    const step = view === own ? call : `${call} of view ${view.options.name}`;
    const wholeRowOf = input?.wholeRowOf.bind(input);
    return this.deadRows.ofStep({ step, halts: this.plan.halts(view), isFollowed, wholeRowOf });
  }

  private readonly owns = (key: string): boolean =>
    this.layout.owned.includes(partitionOf(bytesOfKey(key), this.layout.partitions));

  /** Returns the step's operator. A step that is read twice has one operator. */
  private build(given: ChainStep, place: Scope): Operator {
    const step = this.plan.resolved(given);
    const view = step.kind === 'view' ? step : place.view;
    const scope = { ...place, view, isFollowed: this.plan.followsPostgres(step) };
    const known = this.built.find(
      (each) =>
        each.step === step &&
        each.view === scope.view &&
        each.isOwnedOnly === scope.isOwnedOnly &&
        each.hasAliases === scope.hasAliases,
    );
    if (known !== undefined) return known.operator;
    const operator = this.operatorOf(step, scope);
    this.built.push({ ...scope, step, operator });
    return operator;
  }

  private operatorOf(step: ChainStep, scope: Scope): Operator {
    assert(step.kind !== 'events', 'events are read by the hidden projection of their aggregate');
    const whole = { ...scope, isOwnedOnly: false };
    const unaliased = (call: KeyedFunction): KeyedFunction =>
      scope.hasAliases ? (row, key) => call(row, withoutAlias(key)) : call;
    const mapped = (input: ChainStep, change: KeyedFunction): Operator => {
      const rows = this.build(input, scope);
      return this.below(rows, new MapRows(rows, unaliased(change), this.failuresOf(step.kind, scope, rows)));
    };
    const { needed, dropped } = this;
    if (!['table', 'filter', 'during', 'map', 'view'].includes(step.kind)) this.unfitRows.mixesKeys = true;
    switch (step.kind) {
      case 'table':
        return this.table(step, null, scope);
      case 'filter': {
        const rows = this.build(step.input, scope);
        const guarded = needed.guarded(step);
        const keeps = unaliased((row, key) => guarded.apply(row, key));
        const failures = this.failuresOf(step.kind, scope, rows);
        return this.below(rows, new FilterRows(rows, { keeps, fields: needed.of(step), failures, dropped }));
      }
      case 'map': {
        const input = this.plan.resolved(step.input);
        if (input.kind === 'table' && isSchemaStep(step)) return this.table(input, step, scope);
        const guarded = needed.guarded(step);
        return mapped(input, (row, key) => returned(guarded.apply(row, key), 'map'));
      }
      case 'view':
        return mapped(step.input, storedRowOf(resultDefinitionOf(step)));
      case 'flatMap': {
        const rows = this.build(step.input, whole);
        const failures = this.failuresOf(step.kind, scope, rows);
        const items = new FlatMapRows(rows, needed.guarded(step).apply, failures, this.leftovers);
        return this.ownedRows(this.below(rows, items), scope);
      }
      case 'during': {
        const rows = this.build(step.input, scope);
        const hasLogTimes = !this.plan.sources.some(({ view }) => view.startsWith(viewOfStream('')));
        const during = new During(rows, {
          bounds: unaliased(needed.guarded(step).bounds),
          failures: this.failuresOf(step.kind, scope, rows),
          hasLogTimes,
        });
        this.durings.push(during);
        return this.below(rows, during);
      }
      case 'aggregate':
        if (!scope.hasAliases) return this.groupBy(step, scope);
        return this.add((this.build(step, { ...scope, hasAliases: false }) as GroupBy).withAliases());
      case 'union': {
        const union = new Union([this.build(step.input, whole), this.build(step.other, whole)]);
        for (const [number, input] of union.inputs.entries()) input.sinks.push(union.sinkOf(number));
        return this.ownedRows(this.add(union), scope);
      }
      // The key of a pair is not in the partition of its left row.
      case 'joinMany':
      case 'leftJoinMany':
        return this.ownedRows(this.valueJoin(step, whole), scope);
      case 'whereExists':
      case 'whereNotExists':
        return this.valueJoin(step, scope);
      default:
        assert(step.kind === 'join' || step.kind === 'leftJoin', 'a view has a call of streams');
        return this.join(step, scope, (rows, others, options) => new Join(rows, others, options));
    }
  }

  /** `schemaStep` runs the topic's schema on the table's rows. One operator does the work of both steps. */
  private table(step: TableStep, schemaStep: RowStep | null, scope: Scope): Operator {
    const planned = this.plan.sourceOf(step, scope.view);
    const source = this.read(planned, scope);
    // A step's number seeds its random numbers, and hosts of 0.6.0 count the choice of owned rows as a step.
    if (scope.isOwnedOnly) this.failuresOf('', scope);
    const rows = new TableRows(source, {
      schema: schemaStep && this.schemaOf(step, schemaStep, scope),
      fields: this.needed.of(schemaStep ?? step),
      owns: scope.isOwnedOnly ? this.owns : null,
      dropped: this.dropped,
      shared: this.options.shared ?? null,
      hasOtherReaders: this.plan.isShared(planned),
    });
    source.tables.push(rows);
    return this.add(rows);
  }

  private schemaOf(table: TableStep, { kind, apply }: RowStep, scope: Scope): SchemaStep {
    const declared = table.declared!;
    const failures = this.failuresOf(kind, scope);
    const check: KeyedFunction = (stored, key) => returned(apply(stored, key), kind);
    return { declared, check, failures, noteFit: this.unfitRows.noterOf(failures, declared) };
  }

  private valueJoin(step: ValueJoinStep, scope: Scope): Operator {
    const { canRebuild = false, fewRowsMax = FEW_ROWS_MAX } = this.options;
    const pairsMax = scope.view.options.pairsMax ?? this.plan.definition.step.options.pairsMax ?? PAIRS_MAX;
    const limit = { pairsMax, fewRowsMax };
    const mayAskForBuild = (): boolean => canRebuild && this.options.isHalted();
    const join = this.join(
      step,
      scope,
      (rows, others, options) => new ValueJoin(rows, others, { ...options, limit, mayAskForBuild }),
    );
    this.valueJoins.push(join);
    return join;
  }

  private join<Step extends JoinStep | ValueJoinStep, Made extends Join | ValueJoin>(
    step: Step,
    scope: Scope,
    make: (lefts: Operator, rights: Operator, options: JoinOptions<Step>) => Made,
  ): Made {
    const [own, other] = [step.input, step.other].map((side) => keyMakerOf(side, (each) => this.plan.resolved(each)));
    const isByKey = !('otherOn' in step) || step.otherOn === undefined;
    const hasAliases = isByKey && isGrouping(other);
    const rows = this.build(step.input, scope);
    const others = this.build(step.other, { ...scope, isOwnedOnly: false, hasAliases });
    const guarded = this.needed.guarded(step);
    let { on } = guarded;
    if (hasAliases) on = askingForAliases(on, { isOfGroups: isGrouping(own) });
    else if (isByKey && other.kind === 'table' && this.plan.followsPostgres(other)) on = refusingDates(on);
    const combined = hasPairs(step) ? { wholeRowOf: (key: string) => rows.wholeRowOf(keysOfPair(key)![0]) } : rows;
    const [left, right, combine] = [rows, others, combined].map((input) => this.failuresOf(step.kind, scope, input));
    const join = make(rows, others, {
      step: { ...guarded, on },
      failures: { left, right, combine },
      repeatsCalls: !this.layout.isImpure,
      merges: this.merges,
      fields: { left: this.needed.readBy(step, 0), right: this.needed.readBy(step, 1) },
      dropped: this.dropped,
    });
    rows.sinks.push(join.left);
    others.sinks.push(join.right);
    for (const source of sourcesOf(others)) this.rightSources.add(source);
    return this.add(join);
  }

  /** Returns the rows of a source, and marks the partitions that are needed. The view's own partitions are those of its first source. */
  private read(planned: PlannedSource, { isOwnedOnly }: Pick<Scope, 'isOwnedOnly'>): SourceRows {
    const source = this.sources[this.plan.sources.indexOf(planned)];
    const { partitions, isScattered } = source.layout;
    const needed = isOwnedOnly && !isScattered ? this.layout.owned : Array(partitions).keys();
    for (const partition of needed) source.needed.add(partition);
    return source;
  }

  private ownedRows(rows: Operator, scope: Scope): Operator {
    if (!scope.isOwnedOnly) return rows;
    const keeps: KeyedFunction = (_row, key) => this.owns(key);
    const failures = this.failuresOf('', scope);
    return this.below(rows, new FilterRows(rows, { keeps, fields: null, failures, dropped: this.dropped }));
  }

  private groupBy(step: AggregateStep, scope: Scope): Operator {
    const whole = { ...scope, isOwnedOnly: false };
    const { partitions } = this.layout;
    const calls = new Grouping(eventsOf(step) === null ? this.needed.guarded(step) : step);
    const partials = eventsOf(step) && this.read(this.plan.sourceOf(step, scope.view), whole);
    if (partials !== null) {
      const isSelective = scope.isOwnedOnly && partials.sinks.length === 0;
      partials.selection = isSelective ? selectionOf(this.layout, calls) : null;
    }
    const rows = partials ?? this.build(step.input, whole);
    const failures = this.failuresOf('aggregate', scope, rows);
    const owns = scope.isOwnedOnly ? this.owns : null;
    const grouping = new GroupBy(rows, {
      grouping: calls,
      failures,
      overflows: calls.aggregators.some(({ mayOverflow }) => mayOverflow) ? this.failuresOf('aggregate', scope) : null,
      partials,
      owns,
      keepsAll: step.fields === undefined && step.window === undefined && this.isCombined(step),
      partitions,
      merges: this.merges,
    });
    this.groupings.push(grouping);
    return this.below(rows, grouping);
  }

  /** Whether a join or a union lies between the step and the view's rows. Without one, the view of an empty table has no row `all`. */
  private isCombined(step: ChainStep): boolean {
    let later: ChainStep = this.plan.definition.step;
    while (later !== step && 'input' in later && !('other' in later)) later = this.plan.resolved(later.input);
    return later !== step;
  }
}

/** Returns a function that gives a row as the readers of its view get it, and throws for a row that the view leaves out. */
const storedRowOf =
  (definition: ProjectionDefinition) =>
  (row: unknown, key: string): unknown => {
    const stored = definition.parse(encodeWithDates(row).toString());
    definition.indexedBy(checkedKey(bytesOfKey(key)), stored);
    return stored;
  };
