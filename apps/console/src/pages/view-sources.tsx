import type { JSX } from 'preact';
import type { View } from '#api';
import { countText } from '../display';
import { link } from '../route';

/** Links to a view's topic, or to each source of a derived view, with the records of it that the view lacks. A stream also has its target. */
export const Sources = ({ view }: { view: View }): JSX.Element => (
  <>
    {view.derived?.sources.map(({ kind, view: name, topic, lag, problem }) => (
      <div key={name}>
        {kind === 'table' ? <a href={link(['views', name])}>{name}</a> : <a href={link(['topics', topic])}>{topic}</a>}{' '}
        <span class="muted">
          ({kind}, lag {countText(lag)}
          {problem && `: ${problem}`})
        </span>
      </div>
    )) ?? <a href={link(['topics', view.topic])}>{view.topic}</a>}
    {view.stream && (
      <div>
        <span class="muted">to</span> <a href={link(['topics', view.stream.to])}>{view.stream.to}</a>{' '}
        <span class="muted">
          {view.stream.lag !== null && `(lag ${countText(view.stream.lag)})`}
          {view.stream.problem && ` paused in ${view.stream.problem}`}
        </span>
      </div>
    )}
  </>
);
