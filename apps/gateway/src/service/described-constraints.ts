import type { TopicConstraints } from '#api';
import { constraintsOf, followsPostgres, type Constraints, type DeclaredTopics } from '#views';
import type { User } from '../access/user.js';

/** Describes a topic's constraints to one user. The description names no topic that the user may not know. */
export const describedConstraints = (constraints: Constraints | undefined, user: User): TopicConstraints | undefined =>
  constraints && {
    unique: constraints.unique,
    belongsTo: constraints.parents.map(({ field, parent, onDelete }) => ({
      field,
      topic: user.mayKnow(parent) ? parent : null,
      onDelete,
    })),
    referencedBy: constraints.children
      .filter(({ child }) => user.mayKnow(child))
      .map(({ child, field, onDelete }) => ({ topic: child, field, onDelete })),
  };

/** Describes the constraints of all topics by their names, also those that a followed topic leaves to its database. */
export const constraintsOfViews = (declared: DeclaredTopics, user: User): ReadonlyMap<string, TopicConstraints> => {
  const followed = [...declared.byName.values()].filter(followsPostgres);
  const unbound = constraintsOf(new Map(followed.map(({ postgres: _source, ...topic }) => [topic.name, topic])));
  return new Map(
    [...declared.constrained, ...unbound].map(([name, constraints]) => [
      name,
      { ...describedConstraints(constraints, user)!, ...(unbound.has(name) && { isFollowed: true as const }) },
    ]),
  );
};
