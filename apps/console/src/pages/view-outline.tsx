import type { JSX } from 'preact';
import type { Cluster, Followers, TopicConstraints, View } from '#api';
import { cluster } from '../cluster-state';
import { countOf, countText } from '../counts';
import { Problems, Table } from '../parts/basics';
import { ON_DELETE_TEXTS, constraintsServedBy, storedFieldsOf } from '../relations';
import { link } from '../route';

const indexesOf = ({ by = [], indexes = [], sorted = [], constraints }: View): { name: string; use: string }[] => [
  ...by.map((fields) => ({
    name: storedFieldsOf(fields).join(', '),
    use: ['find', ...constraintsServedBy(fields, constraints)].join(' · '),
  })),
  ...indexes.map((name) => ({ name, use: 'lookups of one value (indexes)' })),
  ...sorted.map((name) => ({ name, use: 'ranges (sorted)' })),
];

/** Only the cluster's status knows the indexes that the applications' queries lack. It names the view in its text. */
const missingIndexesOf = ({ view }: View): Cluster['problems'] =>
  (cluster.value?.problems ?? []).filter(
    ({ code, detail }) => code === 'index-missing' && /\ba query of (\S+)/.exec(detail)?.[1] === view,
  );

const followersText = ({ live, watches }: Followers): string =>
  [
    live > 0 && `the live queries of ${countOf(live, 'client')}`,
    watches > 0 && `${countText(watches)} ${watches === 1 ? 'watch' : 'watches'}`,
  ]
    .filter(Boolean)
    .join(' and ');

const Relations = ({ view, of: constraints }: { view: string; of: TopicConstraints }): JSX.Element | null => {
  const relations = [
    ...constraints.belongsTo.map(({ topic, ...rest }) => ({ ...rest, child: view, parent: topic })),
    ...constraints.referencedBy.flatMap(({ topic, ...rest }) =>
      topic === view ? [] : { ...rest, child: topic, parent: view },
    ),
  ];
  const named = (topic: string): JSX.Element =>
    topic === view ? <>{topic}</> : <a href={link(['views', topic])}>{topic}</a>;
  return relations.length === 0 ? null : (
    <Table label="Relations" columns={['Rows of', 'Field', 'Parent', 'On delete']}>
      {relations.map(({ child, field, parent, onDelete }) => (
        <tr key={`${child} ${field}`}>
          <td>{named(child)}</td>
          <td>{field}</td>
          <td>{parent === null ? <i>a topic that you may not see</i> : named(parent)}</td>
          <td>{constraints.isFollowed ? 'left to PostgreSQL' : ON_DELETE_TEXTS[onDelete]}</td>
        </tr>
      ))}
    </Table>
  );
};

/** Shows a view's indexes, its relations and what follows it. It is one line until the user opens it. */
export const ViewOutline = ({ view }: { view: View }): JSX.Element => {
  const indexes = indexesOf(view);
  const { constraints, followers } = view;
  const names = (all: readonly { readonly topic: string | null }[] = []): string =>
    [...new Set(all.flatMap(({ topic }) => topic ?? []))].join(', ');
  const [parents, children] = [names(constraints?.belongsTo), names(constraints?.referencedBy)];
  const followed = followers && followersText(followers);
  const summary = [
    indexes.length === 0 ? 'No indexes' : `Indexes: ${indexes.map(({ name }) => `[${name}]`).join(' ')}`,
    parents && `belongs to ${parents}`,
    children && `parent of ${children}`,
    followed && `followed by ${followed}`,
  ];
  return (
    <>
      <Problems of={missingIndexesOf(view)} />
      <details class="outline">
        <summary>{summary.filter(Boolean).join(' · ')}</summary>
        {indexes.length === 0 ? (
          <p>
            A filter or an order reads the entries one by one. An index is declared with the option <code>by</code>.
          </p>
        ) : (
          <Table label="Indexes" columns={['Index', 'Serves']}>
            {indexes.map(({ name, use }, i) => (
              <tr key={i}>
                <td>{name}</td>
                <td>{use}</td>
              </tr>
            ))}
          </Table>
        )}
        {constraints && <Relations view={view.view} of={constraints} />}
        {followers && <p>At this node, the view is followed by {followed || 'no live query and no watch'}.</p>}
      </details>
    </>
  );
};
