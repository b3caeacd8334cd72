import { TidelineError } from '#kernel';
import { isView, nameOfView, versionOfView, type ViewType } from '../projection/definition.js';
import type { OutputOf, Schema } from '../topics/schema.js';
import { checkedValue } from '../topics/topic-values.js';
import { isDeclaredTopic, type DeclaredTopic } from '../topics/topic.js';
import type { EventSchemas, EventTopic, ValueTopic } from '../topics/topic.js';
import { eventsIn, type Events } from '../streams/events.js';
import { Table, isDerivedView, type DerivedView } from './table.js';

/** The entries of a declared topic, as its schema parses them. An entry that does not fit is left out and listed. */
export function table<Value extends Schema>(topic: ValueTopic<Value>): Table<OutputOf<Value>>;
/**
 * The JSON entries of a topic's own view, a projection or a derived view. Redis's hashes, lists and sets are read as for `expiredTo`.
 * The table of a class or fold waits until that version serves, or a later one. That of a name takes any version.
 * To keep its view answering on a single node meanwhile, raise that version too, and export the old view, on the old fold's table.
 *
 * - A whole number whose digits a double would change becomes a text. `min` and `max` order such texts as numbers, and `sum` refuses them.
 * - A key that is not UTF-8 becomes a text that stands for its bytes, and is stored and published unchanged; see `bytesOfKey`.
 * - Of a key that is in several partitions, the latest entry counts, and a deletion removes only that of its own partition. A host of a
 *   partitioned view that reads only some partitions leaves a misplaced key out.
 */
export function table<Row>(
  view: string | DerivedView<Row> | (ViewType & { readonly initial?: Row | null }),
): Table<Row>;
export function table(source: string | DeclaredTopic | DerivedView<unknown> | ViewType): Table<unknown> {
  if (isDerivedView(source)) return new Table(source.step);
  if (isView(source)) return new Table({ kind: 'table', view: nameOfView(source), versionMin: versionOfView(source) });
  if (!isDeclaredTopic(source)) return new Table({ kind: 'table', view: source });
  const { name } = source;
  if (source.kind === 'events')
    throw new TidelineError('bad-option', `topic ${name} declares events: read it with events(…), or fold it`);
  return new Table({ kind: 'table', view: name, declared: source }).map((row, key) =>
    checkedValue(source, { key, type: null }, row),
  );
}

/** The events of a declared topic, or those of one type, as their schemas parse them. Events of undeclared types are skipped. */
export function events<Schemas extends EventSchemas, Type extends keyof Schemas & string = keyof Schemas & string>(
  topic: EventTopic<Schemas>,
  type?: Type,
): Events<OutputOf<Schemas[Type]>>;
/** Every value that is written to a declared topic. */
export function events<Value extends Schema>(topic: ValueTopic<Value>): Events<OutputOf<Value>>;
/** Every record of the topic that has a value, or only those of one type. */
export function events<Value>(topic: string, type?: string): Events<Value>;
export function events(topic: string | DeclaredTopic, type?: string): Events<unknown> {
  return eventsIn(topic, type);
}
