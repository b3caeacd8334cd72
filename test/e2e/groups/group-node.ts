import type { Cluster, GroupProgress } from '#api';
import type { ConsumeOptions, RecordHandler, TidelineClient } from '#client';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';

/** The REST calls about groups, as one user. */
export const groupCallsAt = (url: string, headers: Record<string, string> = {}) => {
  const call = (method: string, path: string, body?: object): Promise<Response> =>
    fetch(url + path, {
      method,
      headers: { ...(body && { 'content-type': 'application/json' }), ...headers },
      ...(body && { body: JSON.stringify(body) }),
    });
  const get = async <T>(path: string): Promise<T> => (await (await call('GET', path)).json()) as T;
  const pathOf = (group: string): string => `/v1/groups/${encodeURIComponent(group)}`;
  const describe = (group: string): Promise<GroupProgress> => get(pathOf(group));
  return {
    call,
    describe,
    until: (what: string, group: string, holds: (described: GroupProgress) => unknown): Promise<unknown> =>
      untilTrue(what, async () => {
        const described = await describe(group);
        return described.partitions !== undefined && Boolean(holds(described));
      }),
    problems: async (): Promise<string[]> =>
      (await get<Cluster>('/v1/cluster')).problems.flatMap(({ code, detail }) =>
        code === 'group-stuck' ? detail : [],
      ),
    replay: async (group: string, query = ''): Promise<unknown> =>
      (await call('POST', `${pathOf(group)}/dead-letters/replay${query}`)).json(),
  };
};

export const SILENT = { error: (): void => undefined };

/** Starts a consumer that ends with the test. Returns a function that stops it earlier. */
export const startConsumer = (
  client: TidelineClient,
  topic: string,
  options: ConsumeOptions,
  handler: RecordHandler,
): (() => Promise<void>) => {
  const ending = new AbortController();
  const ended = client.consume(topic, { logger: SILENT, ...options, signal: ending.signal }, handler);
  ended.catch(() => undefined);
  const stop = (): Promise<void> => {
    ending.abort();
    return ended;
  };
  cleanups.push(stop);
  return stop;
};

export const refuse = (): never => {
  throw new Error('no address for ann');
};
