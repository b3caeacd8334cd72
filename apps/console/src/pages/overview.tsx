import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Topic } from '#api';
import { getJson, keyPath, send } from '../api';
import { keyOfText } from '../bytes';
import { OVERVIEW_CHARTS } from '../charts-of-pages';
import { cluster, diskText, problems, refresh, topics, views } from '../cluster-state';
import { countText, numberText } from '../counts';
import { figureText } from '../display';
import { lagOfView } from '../flow/box-figures';
import { mergeHistories, type SeriesName } from '../history';
import { mayMonitor, useHistories, useRates } from '../node-histories';
import { Command, Dialog, Problems, ErrorNotice, Trend, Table } from '../parts/basics';
import { Charts } from '../parts/charts';
import { useWrite } from '../parts/write';
import { go, link } from '../route';
import { Readiness } from './readiness';
import { Handovers } from './stream-notices';

const { origin, hostname, port } = location;

const SAMPLE_ORDERS = 300;
const ITEMS = ['tea', 'rice', 'salt', 'ginger', 'paper', 'ink'];

const ensureTopic = async (name: string, settings: object): Promise<void> => {
  const { data } = await getJson<{ topics: Topic[] }>('/v1/topics');
  if (!data.topics.some((topic) => topic.name === name)) await send('POST', '/v1/topics', { name, ...settings });
};

const EXPIRING_SAMPLE = { view: 'sessions', key: 'ada' };

/** Writes an entry that expires in 30 s to a view with an archive. */
const writeExpiringEntry = async (idempotencyKey: string): Promise<{ partition: number; offset: number }> => {
  await ensureTopic(EXPIRING_SAMPLE.view, { view: { archive: true } });
  const body = JSON.stringify({ user: 'Ada', cart: ['tea', 'rice'] });
  const path = `${keyPath(EXPIRING_SAMPLE.view, keyOfText(EXPIRING_SAMPLE.key))}&ttl=30s&acks=applied`;
  return send('PUT', path, body, { 'content-type': 'application/json', 'idempotency-key': idempotencyKey });
};

/** Writes the events of sample orders: all are placed, some are also paid and sent. */
const writeSampleOrders = async (idempotencyKey: string): Promise<{ partition: number; lastOffset: number }> => {
  await ensureTopic('orders', { partitions: 8 });
  const records = Array.from({ length: SAMPLE_ORDERS }, (_, i) => {
    const order = { item: ITEMS[i % ITEMS.length], qty: 1 + (i % 5), price: 3.5 + (i % 7) };
    const steps = ['placed', 'paid', 'sent'].slice(0, 1 + (i % 3));
    return steps.map((type) => ({ key: `order-${i + 1}`, type, value: { ...order, state: type } }));
  }).flat();
  return send('POST', '/v1/topics/orders/records', { records }, { 'idempotency-key': idempotencyKey });
};

const Connect = ({ onClose }: { onClose: () => void }): JSX.Element => {
  const native = cluster.value?.nodes.find(({ id }) => id === cluster.value?.node)?.addresses['native'];
  const nativePort = native?.split(':').at(-1) ?? String(Number(port) + 1);
  return (
    <Dialog title="Connect from code" onClose={onClose}>
      <h3>Any language, over HTTP</h3>
      <Command
        text={`curl -X PUT '${origin}/v1/views/default/entries/greeting?ttl=30s' -d 'hello'\ncurl ${origin}/v1/views/default/entries/greeting`}
      />
      <h3>Command line</h3>
      <Command text={`npx tideline set greeting hello --ttl 30s\nnpx tideline history greeting`} />
      <h3>TypeScript</h3>
      <Command
        text={`import { TidelineClient } from 'tideline';\n\nconst client = await TidelineClient.connect({ addresses: ['${hostname}:${nativePort}'], operators: 'marked' });\nawait client.set('default', 'greeting', 'hello', { ttlMs: 30_000 });\nfor await (const record of client.tail('default', { from: 'earliest' })) console.log(record.offset);`}
      />
      <p>
        <a href="./docs">Every route, with its parameters</a>
      </p>
    </Dialog>
  );
};

export const Overview = (): JSX.Element => {
  const [connecting, setConnecting] = useState(false);
  const write = useWrite();
  /** Returns the click handler of a first step. It refreshes the topics before it navigates, since the target page needs the new topic. */
  const firstStep =
    (what: string, work: typeof writeExpiringEntry | typeof writeSampleOrders, to: string) => async () => {
      if (!(await write.run(what, work))) return;
      await refresh();
      go(to);
    };
  const list = topics.value ?? [];
  const ratesOf = useRates();
  const histories = useHistories('of=');
  const history = mergeHistories(histories.data?.nodes ?? []);
  /** Formats the newest sample of a series, as the legend of its chart does. */
  const newest = (name: SeriesName): string => {
    const value = history.values({ name }).at(-1) ?? null;
    return value === null ? '–' : figureText(value);
  };
  const entries = views.value?.reduce((sum, view) => sum + (view.entries ?? 0), 0);
  // Sample orders must not get into an application's topics. The entry of the other first step is no data of an application.
  const isEmpty =
    topics.value !== null &&
    list.every(
      ({ name, intake }) => intake === undefined && ['default', 'orders', EXPIRING_SAMPLE.view].includes(name),
    ) &&
    views.value?.every(
      ({ view, kind, isWithheld, entries: count = 0 }) =>
        kind === 'map' && !isWithheld && count <= (view === EXPIRING_SAMPLE.view ? 1 : 0),
    );
  const viewOf = (name: string) => views.value?.find(({ view, kind }) => view === name && kind === 'map');
  return (
    <>
      <h1>Overview</h1>
      <ErrorNotice problem={problems.value.topics ?? problems.value.views ?? null} />
      <section class="facts" aria-label="Now">
        <Readiness />
        {!views.value?.some(({ isWithheld }) => isWithheld) && (
          <div>
            <b>{numberText(entries)}</b> entries in views
          </div>
        )}
        {mayMonitor() && (
          <>
            <div>
              <b>{newest('recordsIn')}</b> records/s
            </div>
            <div>
              <b>{newest('viewLag')}</b> highest lag of a view
            </div>
          </>
        )}
      </section>
      <Problems of={cluster.value?.problems ?? []} />
      <Handovers of={cluster.value?.handovers} />
      <Charts of={OVERVIEW_CHARTS} histories={histories} />
      <p class="lead">
        Records are appended to <b>topics</b>, and stay in order. Each topic has a <b>view</b> of the same name: the
        current value of every key, until it expires. Click a topic for its log, or its entries for the view.{' '}
        <a href={link(['flow'])}>Flow</a> shows where the records go.
      </p>
      <section class="actions" aria-label="First steps">
        <button
          type="button"
          disabled={write.busy}
          onClick={firstStep(
            'an entry that expires in 30 s',
            writeExpiringEntry,
            link(['views', EXPIRING_SAMPLE.view], { key: keyOfText(EXPIRING_SAMPLE.key) }),
          )}
        >
          Write an entry that expires in 30 s
        </button>
        {isEmpty && (
          <button
            type="button"
            disabled={write.busy}
            onClick={firstStep('300 sample orders', writeSampleOrders, link(['topics', 'orders']))}
          >
            Load sample orders
          </button>
        )}
        <button type="button" onClick={() => setConnecting(true)}>
          Connect from code
        </button>
      </section>
      {write.outcome}
      <Table
        label="Topics"
        columns={[
          'Topic',
          { number: 'Partitions' },
          { number: 'On disk' },
          { number: 'Records/s' },
          { number: 'Entries' },
          { number: 'Lag' },
          'Leaders (node)',
        ]}
      >
        {list.map((topic) => {
          const view = viewOf(topic.name);
          const leaders = [...new Set(topic.partitions.map(({ leader }) => leader))].sort((a, b) => a - b);
          return (
            <tr key={topic.name}>
              <th>
                <a data-row href={link(['topics', topic.name])}>
                  {topic.name}
                </a>
              </th>
              <td class="number">{topic.partitions.length}</td>
              <td class="number">{diskText(topic.name)}</td>
              <td class="number">
                <Trend values={ratesOf(topic.name)} />
              </td>
              <td class="number">
                {topic.view.kind === 'none' ? (
                  'no view'
                ) : (
                  <a href={link(['views', topic.name])}>
                    {view && !view.isWithheld
                      ? countText(view.entries ?? 0)
                      : view?.readableKeys
                        ? 'some keys'
                        : 'unknown'}
                  </a>
                )}
              </td>
              <td class="number">{numberText(view && lagOfView(view))}</td>
              <td>{leaders.map((leader) => (leader === 0 ? 'none' : leader)).join(' ')}</td>
            </tr>
          );
        })}
      </Table>
      {connecting && <Connect onClose={() => setConnecting(false)} />}
    </>
  );
};
