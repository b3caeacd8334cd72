import type { ServerResponse } from 'node:http';
import { afterRunningTime, type TidelineError } from '#kernel';
import { toProblem } from '#platform';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import type { StreamReader } from '../service/streams/reader-stream.js';

/**
 * Writes Server-Sent Events (HTML Living Standard §9.2). The events of one turn of the event loop go out in one write.
 *
 *     retry: 1000            sent once with the start position, from which a reader that is cut off at once resumes
 *     id: 0:41
 *
 *     id: 0:42
 *     event: record
 *     data: {…}
 *
 *     : …                    a heartbeat on an idle stream
 *     event: end             the server ends the stream; data is a problem (RFC 9457), or {} after a normal end
 */
const RETRY_MS = 1000;
/** Time that a dropped reader has to receive the last event. */
const LAST_EVENT_GRACE_MS = 5_000;

/** The events of a stream, and the position that its reader has reached. */
interface Source<Item> {
  readonly positionText: string;
  eventOf(item: Item): { readonly event: string; readonly data: string };
}

export class EventStream<Item> implements StreamReader<Item> {
  /** Text buffered in this turn of the event loop. */
  private pending: string;
  private isFlushScheduled = false;
  private isQuiet = true;
  private positionSent: string;
  private resume: (() => void) | null = null;
  private cancelHeartbeat = (): void => undefined;

  constructor(
    private readonly response: ServerResponse,
    private readonly services: ProtocolServices,
    private readonly source: Source<Item>,
    headers: Readonly<Record<string, string>>,
  ) {
    const position = (this.positionSent = source.positionText);
    this.pending = `retry: ${RETRY_MS}\nid: ${position}\n\n`;
    response.writeHead(200, {
      'tideline-offset': position,
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store',
      // Buffering proxies (nginx) would delay the events.
      'x-accel-buffering': 'no',
      ...headers,
    });
    response.on('drain', () => this.drained());
    response.on('close', () => this.cancelHeartbeat());
    response.on('error', () => undefined);
    this.scheduleHeartbeat();
    this.scheduleFlush();
  }

  take(item: Item): boolean {
    const { event, data } = this.source.eventOf(item);
    this.positionSent = this.source.positionText;
    this.write(`id: ${this.positionSent}\nevent: ${event}\ndata: ${data}\n\n`);
    return this.pending.length + this.response.writableLength < this.services.limits.streamBufferBytesMax;
  }

  whenReady(resume: () => void): void {
    this.resume = resume;
  }

  /** Sends the last event and ends the response. */
  end(error: TidelineError | null): void {
    if (this.response.closed) return;
    const data = error === null ? '{}' : JSON.stringify(toProblem(error, { write: false }).body);
    this.write(`event: end\ndata: ${data}\n\n`);
    this.flush();
    this.cancelHeartbeat();
    this.response.end();
    const cancel = afterRunningTime(this.services.time.scheduler, LAST_EVENT_GRACE_MS, () => this.response.destroy());
    this.response.once('close', cancel);
  }

  private write(text: string): void {
    this.pending += text;
    this.isQuiet = false;
    this.scheduleFlush();
  }

  private scheduleFlush(): void {
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    this.services.time.scheduler.defer(() => {
      this.isFlushScheduled = false;
      this.flush();
      if (!this.response.writableNeedDrain) this.drained();
    });
  }

  private flush(): void {
    const text = this.pending;
    this.pending = '';
    if (text !== '' && !this.response.writableEnded) this.response.write(text);
  }

  private drained(): void {
    this.resume?.();
    this.resume = null;
  }

  private scheduleHeartbeat(): void {
    this.cancelHeartbeat = this.services.time.scheduler.after(this.services.limits.heartbeatMs, () => {
      // A reader that is behind needs no heartbeat. A reader whose filter matches nothing still learns its position from one.
      if (this.isQuiet && this.response.writableLength === 0) {
        const { positionText } = this.source;
        this.write(positionText === this.positionSent ? ': \n\n' : `: \nid: ${positionText}\n\n`);
        this.positionSent = positionText;
      }
      this.isQuiet = true;
      this.scheduleHeartbeat();
    });
  }
}
