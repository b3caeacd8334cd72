import { createRequire } from 'node:module';
import type * as OpenTelemetry from '@opentelemetry/api';
import { ERROR_CODES, VERSION, isTidelineError, type TidelineError } from '#kernel';
import type { RecordHeader } from '#wire';
import { OwnError } from './caller-errors.js';
import type { TailRecord } from './record-tail.js';
import { TRACE_PARENT, TRACE_STATE } from './trace-headers.js';

/** Spans by OpenTelemetry's conventions for messaging and for databases. Keys and values may be personal data, so no span has them. */

type Api = typeof OpenTelemetry;

/** Every copy of `@opentelemetry/api` 1.x keeps the registered SDK here. Looking there loads nothing, and finds an SDK that starts late. */
const REGISTRY = Symbol.for('opentelemetry.js.api.1');
const globals = globalThis as { readonly [REGISTRY]?: { readonly trace?: unknown } };
/** Version, trace id, span id and flags. Versions after 00 may have further fields. */
const PARENT_FORMAT = /^(?!ff)[\da-f]{2}-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(?:$|(?<!^00.*)-)/;

let loaded: Api | null | undefined;

/** Returns the application's own copy of the API if it has registered an SDK. Bundlers do not follow `createRequire`. */
const api = (): Api | null => {
  if (globals[REGISTRY]?.trace === undefined) return null;
  if (loaded !== undefined) return loaded;
  try {
    return (loaded = createRequire(import.meta.url)('@opentelemetry/api') as Api);
  } catch {
    return (loaded = null);
  }
};

const nameOf = (operation: string, topic: string | null): string =>
  topic === null ? operation : `${operation} ${topic}`;

const attributesOf = (operation: 'send' | 'process', topic: string | null): OpenTelemetry.Attributes => ({
  'messaging.system': 'tideline',
  'messaging.operation.name': operation,
  'messaging.operation.type': operation,
  ...(topic !== null && { 'messaging.destination.name': topic }),
});

/** An error's own message may quote keys and values. So a span gets the meaning of its code, and the topic or view that it concerns. */
const messageOf = ({ code, details }: TidelineError): string => {
  const summary = Object.hasOwn(ERROR_CODES, code) ? ERROR_CODES[code].summary : code;
  const kind = ['topic', 'view'].find((name) => typeof details[name] === 'string');
  return kind === undefined ? summary : `${kind} ${details[kind] as string}: ${summary}`;
};

const end = ({ SpanStatusCode }: Api, span: OpenTelemetry.Span, failure: { readonly error: unknown } | null): void => {
  if (failure !== null) {
    const error = failure.error instanceof OwnError ? failure.error.thrown : failure.error;
    span.setAttribute(
      'error.type',
      isTidelineError(error) ? error.code : error instanceof Error ? error.name : '_OTHER',
    );
    span.setStatus({ code: SpanStatusCode.ERROR, ...(isTidelineError(error) && { message: messageOf(error) }) });
  }
  span.end();
};

const endWith = <Result>(otel: Api, span: OpenTelemetry.Span, work: Promise<Result>): Promise<Result> =>
  work.then(
    (result) => {
      end(otel, span, null);
      return result;
    },
    (error: unknown) => {
      end(otel, span, { error });
      throw error;
    },
  );

/** The span of one call that writes. */
export interface SendSpan {
  /** The headers that lead from its records to the span. */
  readonly headers: readonly RecordHeader[];
  end(error: unknown): void;
  /** Ends the span with the write. */
  until<Result>(write: Promise<Result>): Promise<Result>;
}

/** Begins a span under the caller's active one. Returns null if the application does not trace. `topic` is null for several topics. */
export const sendSpan = (topic: string | null, records = 1): SendSpan | null => {
  const otel = api();
  if (otel === null) return null;
  const span = otel.trace.getTracer('tideline', VERSION).startSpan(nameOf('send', topic), {
    kind: otel.SpanKind.PRODUCER,
    attributes: { ...attributesOf('send', topic), ...(records > 1 && { 'messaging.batch.message_count': records }) },
  });
  const context = span.spanContext();
  if (!otel.isSpanContextValid(context)) return null;
  const { traceId, spanId, traceFlags, traceState } = context;
  const parent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
  const state = traceState?.serialize();
  return {
    headers: [
      { name: TRACE_PARENT, value: Buffer.from(parent) },
      ...(state ? [{ name: TRACE_STATE, value: Buffer.from(state) }] : []),
    ],
    end: (error) => end(otel, span, error === null ? null : { error }),
    until: (write) => endWith(otel, span, write),
  };
};

/** Runs a query in a span under the caller's active one. The span has no conditions, since even a field's name may be a user's data. */
export const inFindSpan = <Page extends { readonly entries: readonly unknown[] }>(
  view: string,
  find: () => Promise<Page>,
): Promise<Page> => {
  const otel = api();
  if (otel === null) return find();
  const span = otel.trace.getTracer('tideline', VERSION).startSpan(nameOf('find', view), {
    kind: otel.SpanKind.CLIENT,
    attributes: { 'db.system.name': 'tideline', 'db.operation.name': 'find', 'db.collection.name': view },
  });
  const counted = async (): Promise<Page> => {
    const page = await find();
    span.setAttribute('db.response.returned_rows', page.entries.length);
    return page;
  };
  return endWith(otel, span, counted());
};

/** The span of one run of a live query. */
export interface RunSpan {
  /** Calls the query's function, so that its spans come under this one. */
  within<Result>(call: () => Result): Result;
  /** `isDropped` says that the run's outcome does not count, and the function runs again. */
  end(isDropped: boolean, failure: { readonly error: unknown } | null): void;
}

/**
 * Begins the span of a run, in the subscriber's context. Returns null if the application does not trace. A subscription may last for days,
 * so only the runs up to its first result are in the subscriber's trace. Each later one begins a trace that links to it.
 */
export const runSpan = (isFirst: boolean): RunSpan | null => {
  const otel = api();
  if (otel === null) return null;
  const { context, trace } = otel;
  const subscriber = trace.getSpanContext(context.active());
  const links = isFirst || subscriber === undefined ? [] : [{ context: subscriber }];
  const span = trace.getTracer('tideline', VERSION).startSpan('live', { root: !isFirst, links });
  return {
    within: (call) => context.with(trace.setSpan(context.active(), span), call),
    end: (isDropped, failure) => end(otel, span.setAttribute('tideline.live.dropped', isDropped), failure),
  };
};

const writerOf = (otel: Api, { headers }: TailRecord): OpenTelemetry.SpanContext | null => {
  const textOf = (wanted: string): string | undefined =>
    headers.findLast(({ name }) => name.toLowerCase() === wanted)?.value?.toString();
  const [, traceId = '', spanId = '', flags = ''] = PARENT_FORMAT.exec(textOf(TRACE_PARENT) ?? '') ?? [];
  const state = textOf(TRACE_STATE);
  const context = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  if (!otel.isSpanContextValid(context)) return null;
  return state ? { ...context, traceState: otel.createTraceState(state) } : context;
};

/** Calls a function under the span that has written the record, or under none: the span that has started a consumer has long ended. */
export const inTraceOf = <Result>(record: TailRecord, call: () => Result): Result => {
  const otel = api();
  if (otel === null) return call();
  const { context, trace } = otel;
  const writer = writerOf(otel, record);
  return context.with(
    writer === null ? trace.deleteSpan(context.active()) : trace.setSpanContext(context.active(), writer),
    call,
  );
};

/** Runs one attempt at a record in a span of its own. Call it within `inTraceOf`. */
export const inProcessSpan = (
  { topic, group }: { readonly topic: string; readonly group: string },
  record: TailRecord,
  attempt: () => Promise<void>,
): Promise<void> => {
  const otel = api();
  if (otel === null) return attempt();
  const writer = otel.trace.getSpanContext(otel.context.active());
  const options = {
    kind: otel.SpanKind.CONSUMER,
    links: writer === undefined ? [] : [{ context: writer }],
    attributes: {
      ...attributesOf('process', topic),
      'messaging.consumer.group.name': group,
      'messaging.destination.partition.id': String(record.partition),
      'messaging.tideline.offset': record.offset,
    },
  };
  return otel.trace
    .getTracer('tideline', VERSION)
    .startActiveSpan(nameOf('process', topic), options, (span) => endWith(otel, span, attempt()));
};
