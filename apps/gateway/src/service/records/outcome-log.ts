import type { Offset } from '#kernel';
import {
  abilitiesOf,
  filterPage,
  filterTail,
  type CommandLog,
  type FetchResult,
  type OutcomeFilterOptions,
  type OutcomesRequest,
  type TailChunk,
  type Target,
} from '#command-log';
import type { ViewQuery } from '#views';
import { OffsetSet, type Outcomes, type RecordForm } from '#wire';
import { defer, switchMap, type Observable } from 'rxjs';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import { askMap } from './map-calls.js';

/** Hosts of releases before 0.3.0 do not remember outcomes. */
const ALL_UNKNOWN: Outcomes = { rejected: new OffsetSet(), unknownThrough: Infinity };

export interface RawOption {
  /** Also deliver guards and rejected writes, and mark each conditional write with its outcome. Default false. */
  readonly raw?: boolean;
}

const formOf = (raw: boolean): RecordForm => (raw ? 'raw' : 'accepted');

/** The log as readers see it: without the writes that the topic's map view has rejected. */
export class OutcomeLog {
  constructor(
    private readonly parts: {
      readonly log: CommandLog;
      readonly views: Pick<ViewQuery, 'outcomes'>;
      readonly limits: GatewayLimits;
      readonly time: GatewayTime;
    },
  ) {}

  /** As `CommandLog.fetch`. It also rejects with `not-ready` or `timeout` if the page has conditions and no view answers in time. */
  async fetch(
    target: Target,
    from: Offset,
    {
      raw = false,
      form = formOf(raw),
      ...options
    }: Parameters<CommandLog['fetch']>[2] & RawOption & { readonly form?: RecordForm },
  ): Promise<FetchResult> {
    const { log, limits } = this.parts;
    const filter = await this.filterOf(target, form, limits.readTimeoutMs);
    const page = await log.fetch(filter?.target ?? target, from, options);
    return filter === null ? page : filterPage(page, from, filter);
  }

  /** As `CommandLog.tail`. At a batch with conditions, the tail waits for as long as no view answers. */
  tail(
    target: Target,
    from: Offset,
    { raw = false, ...options }: Parameters<CommandLog['tail']>[2] & RawOption,
  ): Observable<TailChunk> {
    const { log } = this.parts;
    return defer(() => this.filterOf(target, formOf(raw), Infinity)).pipe(
      switchMap((filter) =>
        filter === null ? log.tail(target, from, options) : filterTail(log.tail(filter.target, from, options), filter),
      ),
    );
  }

  /** Returns null for a topic that takes no conditions. The topic's id is fixed, since a later topic of its name has other outcomes. */
  private async filterOf(asked: Target, form: RecordForm, waitMs: number): Promise<OutcomeFilterOptions | null> {
    const { log } = this.parts;
    const topic = await log.topic(asked.topic);
    if (topic.view.kind === 'none' || !abilitiesOf(topic).hasOutcomes) return null;
    const target = { topic: asked.topic, partition: asked.partition, id: asked.id ?? topic.id };
    const source = { outcomes: (request: OutcomesRequest) => this.outcomes(target, request, waitMs) };
    return { log, target, source, form };
  }

  private async outcomes(
    target: Required<Target>,
    { from, to, isCancelled }: OutcomesRequest,
    waitMs: number,
  ): Promise<Outcomes> {
    const { parts } = this;
    const known = await askMap(parts, target, { waitMs, isCancelled }, (map) =>
      parts.views.outcomes({ ...map, from, to }),
    );
    if (known === null) return ALL_UNKNOWN;
    return { rejected: new OffsetSet().addBlocks(known.rejected), unknownThrough: known.unknownThrough };
  }
}
