import { Problem, request } from './api';

export interface StreamEvent {
  readonly id: string | null;
  readonly event: string;
  readonly data: string;
}

const eventOf = (block: string): StreamEvent | null => {
  let id: string | null = null;
  let event = 'message';
  let data = '';
  for (const line of block.split('\n')) {
    if (line.startsWith('id: ')) id = line.slice(4);
    else if (line.startsWith('event: ')) event = line.slice(7);
    else if (line.startsWith('data: ')) data = line.slice(6);
  }
  return data === '' && id === null ? null : { id, event, data };
};

/**
 * Reads Server-Sent Events with `fetch`, and resolves when the server closes the stream. EventSource would report neither the cause of a
 * failure nor a regular end. @throws (rejects) Problem, or the browser's error when aborted
 */
export const readEvents = async (
  path: string,
  signal: AbortSignal,
  take: (events: readonly StreamEvent[]) => void,
): Promise<void> => {
  const response = await request(path, { signal, headers: { accept: 'text/event-stream' } });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const blocks = (rest + value).split('\n\n');
    rest = blocks.pop()!;
    const events = blocks.map(eventOf).filter((event) => event !== null);
    const end = events.find(({ event }) => event === 'end');
    take(events.filter((event) => event !== end));
    if (end) {
      const { code, detail } = JSON.parse(end.data) as { code?: string; detail?: string };
      if (code !== undefined) throw new Problem(detail ?? code, code, 0);
      return;
    }
  }
};
