import { signal } from '@preact/signals';
import type { SearchPage, Topic } from '#api';
import { Problem, getJson } from './api';
import type { RecordFilter } from './filter';
import { LogRow } from './records';
import { readEvents, type StreamEvent } from './stream';

export interface LogQuery {
  readonly topic: string;
  readonly partition: string | null;
  readonly filter: RecordFilter;
  readonly from: string | null;
  readonly to: string | null;
  /** Whether guards and rejected writes are shown, too. */
  readonly raw?: boolean;
}

/** The most rows that are shown, and the most that are buffered while the log is paused. */
export const ROWS_MAX = 10_000;
const PAGE = 100;
const RETRY_MS_MAX = 10_000;
/** The shortest time between two updates of the rows. It grows when the browser is slow to draw them. */
const SHOW_EVERY_MS = 100;
const DRAW_PAUSE_FACTOR = 3;
/** New rows are highlighted only if no more than this many arrive at once. */
const HIGHLIGHTED_MAX = 10;

type State = 'live' | 'paused' | 'connecting' | 'closed';

/**
 * A topic's log, newest first. A search loads the existing records, and a tail adds the records that follow them.
 * While the log is paused, new rows are buffered. A full buffer closes the stream, which later resumes at its position.
 */
export class RecordLog {
  readonly rows = signal<readonly LogRow[]>([]);
  /** The number of rows at the top that are highlighted as new. */
  readonly highlighted = signal(0);
  /** The number of rows buffered during a pause. */
  readonly waiting = signal(0);
  readonly state = signal<State>('connecting');
  /** The error that ended the stream or the search. */
  readonly problem = signal<Problem | null>(null);
  readonly searching = signal(false);
  readonly progress = signal<{ readonly searched: number; readonly total: number } | null>(null);
  /** Whether the search has reached the start of the log. */
  readonly complete = signal(false);

  private pending: LogRow[] = [];
  private position = '';
  /** The cursor of the search; empty until its start is known, null at its end. */
  private cursor: string | null = '';
  private readonly lifetime = new AbortController();
  /** Ends the requests that belong to the present rows, at a jump or when the log is closed. */
  private loading = new AbortController();
  private stream: AbortController | null = null;
  private showTimer: ReturnType<typeof setTimeout> | null = null;
  private retryMs = 1000;
  private showEveryMs = SHOW_EVERY_MS;

  constructor(private readonly query: LogQuery) {
    document.addEventListener('visibilitychange', this.visibilityChanged, { signal: this.lifetime.signal });
    void this.start();
  }

  close(): void {
    this.lifetime.abort();
    this.loading.abort();
    this.stream?.abort();
    if (this.showTimer !== null) clearTimeout(this.showTimer);
  }

  pause(): void {
    if (this.state.value !== 'closed') this.state.value = 'paused';
    this.highlighted.value = 0;
  }

  resume(): void {
    this.state.value = 'connecting';
    this.show();
    if (this.stream === null) void this.follow();
    else this.state.value = 'live';
  }

  /** Starts again at the end of the log, and drops the buffered rows. */
  async jumpToNow(): Promise<void> {
    this.stopStream();
    this.loading.abort();
    this.loading = new AbortController();
    this.searching.value = false;
    this.progress.value = null;
    this.state.value = 'connecting';
    this.pending = [];
    this.waiting.value = 0;
    this.rows.value = [];
    this.cursor = '';
    this.complete.value = false;
    this.problem.value = null;
    await this.start();
  }

  /** Returns the stream's lag in offsets. With a filter it is 0, since the server then reports the position only now and then. */
  behind(ends: Topic['partitions']): number {
    if (Object.values(this.query.filter).some((part) => part !== null)) return 0;
    const seen = new Map(this.position.split(',').map((text) => text.split(':') as [string, string]));
    return ends.reduce((sum, { partition, commitOffset }) => {
      const at = Number(seen.get(String(partition)) ?? commitOffset);
      return sum + Math.max(0, (commitOffset ?? 0) - at);
    }, 0);
  }

  /** Loads the next page of older records. */
  async older(): Promise<void> {
    if (this.cursor === '' || this.searching.value || this.complete.value || this.rows.value.length >= ROWS_MAX) return;
    this.searching.value = true;
    const { signal: ended } = this.loading;
    try {
      for (const wanted = this.rows.value.length + PAGE; this.cursor !== null && this.rows.value.length < wanted;) {
        const { data } = await getJson<SearchPage>(this.searchPath(this.cursor), ended);
        if (ended.aborted) return;
        this.rows.value = [
          ...this.rows.value,
          ...data.records.map((record) => new LogRow(`${record.partition}:${record.offset}`, record)),
        ];
        this.progress.value = data;
        this.cursor = data.cursor;
      }
      this.complete.value = this.cursor === null;
    } catch (error) {
      if (!ended.aborted && error instanceof Problem) this.problem.value = error;
    } finally {
      // After a jump the flag belongs to the new search.
      if (!ended.aborted) this.searching.value = false;
    }
  }

  private async start(): Promise<void> {
    const { topic, partition, to } = this.query;
    const { signal: ended } = this.loading;
    try {
      const { data } = await getJson<Topic>(`/v1/topics/${encodeURIComponent(topic)}`, ended);
      if (ended.aborted) return;
      const asked = data.partitions.filter((each) => partition === null || String(each.partition) === partition);
      // A partition without a leader cannot be read; its tail is tried again until it has one.
      const ends = asked.flatMap(({ partition, commitOffset }) =>
        commitOffset === null ? [] : [{ partition, commitOffset }],
      );
      this.position = ends.map(({ partition, commitOffset }) => `${partition}:${commitOffset}`).join(',');
      // The search begins where the tail does: a cursor names the first offset that is left out.
      this.cursor = ends.map(({ partition, commitOffset }) => `${partition}:${commitOffset + 1}`).join(',');
    } catch (error) {
      if (ended.aborted) return;
      this.state.value = 'closed';
      if (error instanceof Problem) this.problem.value = error;
      return;
    }
    void this.older();
    if (to === null) void this.follow();
    else this.state.value = 'closed';
  }

  searchPath(cursor: string | null = null): string {
    const { topic, partition, filter, from, to, raw } = this.query;
    const asked = { partition, ...filter, from, to, raw: raw ? 'true' : null, limit: String(PAGE), cursor };
    return path(`/v1/topics/${encodeURIComponent(topic)}/search`, asked);
  }

  /** Reads the tail from the position until the page is closed, hidden, or has been paused for long. */
  private async follow(): Promise<void> {
    const { topic, partition, filter, raw } = this.query;
    const stream = new AbortController();
    this.stream = stream;
    const asked = { partition, ...filter, raw: raw ? 'true' : null, lastEventId: this.position };
    try {
      await readEvents(path(`/v1/topics/${encodeURIComponent(topic)}/tail`, asked), stream.signal, (events) => {
        if (this.state.value === 'connecting') this.state.value = 'live';
        this.problem.value = null;
        this.retryMs = 1000;
        this.bufferEvents(events);
      });
      if (!stream.signal.aborted) throw new Problem('The server closed the stream', 'connection-lost', 0);
    } catch (error) {
      if (stream.signal.aborted || this.lifetime.signal.aborted) return;
      this.stream = null;
      const problem = error instanceof Problem ? error : new Problem('The connection was lost', 'connection-lost', 0);
      this.problem.value = problem;
      if (problem.status >= 400 && problem.status < 500 && problem.status !== 429) {
        this.state.value = 'closed';
        return;
      }
      if (this.state.value === 'live') this.state.value = 'connecting';
      const { signal: ended } = this.loading;
      setTimeout(() => {
        if (!ended.aborted && this.stream === null && !document.hidden) void this.follow();
      }, this.retryMs);
      this.retryMs = Math.min(RETRY_MS_MAX, this.retryMs * 2);
    }
  }

  private bufferEvents(events: readonly StreamEvent[]): void {
    for (const { id, data } of events) {
      if (id !== null) this.position = id;
      if (data !== '') this.pending.push(new LogRow(positionOf(data), data));
    }
    if (this.state.value === 'paused') {
      this.waiting.value = this.pending.length;
      if (this.pending.length >= ROWS_MAX) this.stopStream();
      return;
    }
    // At a high rate only the newest rows are ever shown.
    if (this.pending.length > 2 * ROWS_MAX) this.pending = this.pending.slice(-ROWS_MAX);
    this.showTimer ??= setTimeout(() => this.show(), this.showEveryMs);
  }

  private show(): void {
    if (this.showTimer !== null) clearTimeout(this.showTimer);
    this.showTimer = null;
    if (this.state.value === 'paused') {
      this.waiting.value = this.pending.length;
      return;
    }
    const added = this.pending.reverse();
    this.pending = [];
    this.waiting.value = 0;
    if (added.length === 0) return;
    this.highlighted.value = added.length > HIGHLIGHTED_MAX ? 0 : added.length;
    this.rows.value = [...added, ...this.rows.value].slice(0, ROWS_MAX);
    const began = performance.now();
    requestAnimationFrame(() =>
      setTimeout(() => {
        this.showEveryMs = Math.max(SHOW_EVERY_MS, DRAW_PAUSE_FACTOR * (performance.now() - began));
      }),
    );
  }

  private stopStream(): void {
    this.stream?.abort();
    this.stream = null;
  }

  private readonly visibilityChanged = (): void => {
    if (document.hidden) this.stopStream();
    else if (this.stream === null && this.state.value !== 'closed' && this.pending.length < ROWS_MAX)
      void this.follow();
  };
}

/** Reads the position without parsing the record, which always begins like `{"partition":3,"offset":1042,`. */
const positionOf = (data: string): string => {
  const [, partition, offset] = /^\{"partition":(\d+),"offset":(\d+)/.exec(data) ?? [];
  return `${partition}:${offset}`;
};

export const path = (base: string, query: Readonly<Record<string, string | null>>): string => {
  const given = Object.entries(query).filter((pair): pair is [string, string] => pair[1] !== null && pair[1] !== '');
  return `${base}?${new URLSearchParams(given).toString()}`;
};
