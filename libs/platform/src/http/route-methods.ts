/**
 * Which methods a path has. Fastify answers 404 for a path it knows under another method; the right answer is
 * 405 with `Allow`. Asked only when a request found no route, so it need not be fast.
 */
import { nearestName } from '#kernel';

/** The most characters of a path that an error shows. */
const PATH_CHARS_MAX = 200;

interface Route {
  readonly pattern: RegExp;
  readonly methods: Set<string>;
}

export class RouteMethods {
  readonly #routes = new Map<string, Route>();

  /** `url` in Fastify's spelling: `/v1/topics/:topic`, `/files/*`. */
  add(url: string, methods: string | readonly string[]): void {
    let route = this.#routes.get(url);
    if (!route) {
      route = { pattern: patternOf(url), methods: new Set() };
      this.#routes.set(url, route);
    }
    for (const method of typeof methods === 'string' ? [methods] : methods) route.methods.add(method);
  }

  /** Returns the path of the route that was probably meant, or undefined if none is similar. */
  near(target: string): string | undefined {
    const path = target.split(/[?#]/, 1)[0].replace(/\/$/, '');
    let best: { path: string; wrong: number } | undefined;
    for (const given of [path, `/v1${path}`].map((each) => each.split('/'))) {
      for (const url of this.#routes.keys()) {
        const wanted = url.split('/');
        if (wanted.length !== given.length || url.includes('*')) continue;
        let wrong = 0;
        const meant = wanted.map((part, i) => {
          if (part.startsWith(':') || part === given[i]) return given[i];
          wrong += isNear(given[i], part) ? 1 : Number.POSITIVE_INFINITY;
          return part;
        });
        if (wrong < (best?.wrong ?? Number.POSITIVE_INFINITY)) best = { path: meant.join('/'), wrong };
      }
    }
    return best?.path.slice(0, PATH_CHARS_MAX);
  }

  /** The methods of the routes that match a path (with or without a query), sorted; none if nothing does. */
  allowed(target: string): string[] {
    const path = target.split(/[?#]/, 1)[0];
    const methods = new Set<string>();
    for (const route of this.#routes.values()) {
      // A catch-all says nothing about what a path is for.
      if (route.pattern.source === MATCH_ALL || !route.pattern.test(path)) continue;
      for (const method of route.methods) methods.add(method);
    }
    return [...methods].sort();
  }
}

/** The shortest common prefix by which a path part such as `entry` is matched to `entries`. */
const STEM_LETTERS = 4;

const isNear = (given: string, wanted: string): boolean =>
  wanted.startsWith(given.slice(0, Math.max(STEM_LETTERS, given.length - 3))) ||
  nearestName(given, [wanted]) !== undefined;

const patternOf = (url: string): RegExp => {
  const source = url
    .split(/(:[A-Za-z0-9_]+(?:\([^)]*\))?\??|\*)/)
    .map((part) => {
      if (part === '*') return '.*';
      if (part.startsWith(':')) return '[^/]+';
      return part.replace(/[.+?^${}()|[\]\\]/g, '\\$&');
    })
    .join('');
  return new RegExp(`^${source}/?$`);
};

const MATCH_ALL = patternOf('/*').source;
