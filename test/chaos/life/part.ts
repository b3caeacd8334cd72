import type { Application } from './application.js';
import type { Database } from './database.js';
import type { Model } from './model.js';

/** What differs between two deployments of the application's views. */
export interface Release {
  /** The registered versions of the views that get new ones. The newest is last. */
  readonly versions: readonly number[];
  /** The highest format of a payment that the code handles. */
  readonly format: number;
  /** Counts the changes of code for which nobody has raised a version, as only `tideline deploy` allows. */
  readonly edition: number;
  /** Whether the code uses features that need level 9. It does not until an upgrade from 0.6.0 has ended. */
  readonly hasLevel9: boolean;
}

/** The entries that a view must have, by key. */
export type Rows = ReadonlyMap<string, unknown>;

/** One part of the application. A `Site` lists those that it runs. */
export interface Part {
  /** The arguments of `tideline topic create` for each of its topics. */
  readonly topics?: readonly string[];
  /** The topics that its views declare without settings, so that the operator may change those. */
  readonly declaredTopics?: readonly string[];
  /** Whether the nodes must follow the site's database. */
  readonly usesDatabase?: boolean;
  /** Returns its text in the file for `--views`, where `views` is the module `tideline/views`. */
  views?(release: Release): string;
  /** Writes, and reads what it has written, for as long as `app.nextTurn()` resolves with true. */
  write?(app: Application): Promise<unknown>;
  /** Reads until `app.signal` aborts. */
  follow?(app: Application): Promise<unknown>;
  /** Returns the rows of its views, by the view's name, once the writers have stopped and the followers have caught up. */
  expected?(model: Model, release: Release, database: Database | null): Readonly<Record<string, Rows>>;
}

export const rowsOf = <Value>(all: ReadonlyMap<string, Value>, rowOf: (value: Value, key: string) => unknown): Rows =>
  new Map([...all].map(([key, value]) => [key, rowOf(value, key)]));
