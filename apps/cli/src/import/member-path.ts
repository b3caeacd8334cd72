import { isObject } from './odd-rows.js';
import { looseName } from './value-shape.js';

/**
 * Returns the names that lead to a member such as `id` or `user.id`, or null if there is none. A member with exactly this name comes first.
 * A name matches in another letter case, or with other spaces, _ and -, if only one member does.
 */
export const memberPath = (value: unknown, name: string): readonly string[] | null => {
  if (!isObject(value)) return null;
  const whole = ownName(value, name);
  if (whole !== null) return [whole];
  for (let dot = name.indexOf('.'); dot >= 0; dot = name.indexOf('.', dot + 1)) {
    const head = ownName(value, name.slice(0, dot));
    const rest = head === null ? null : memberPath(value[head], name.slice(dot + 1));
    if (rest !== null) return [head!, ...rest];
  }
  return null;
};

const ownName = (value: object, name: string): string | null => {
  if (Object.hasOwn(value, name)) return name;
  for (const reduced of [(text: string) => text.toLowerCase(), looseName]) {
    const wanted = reduced(name);
    const similar = Object.keys(value).filter((each) => reduced(each) === wanted);
    if (similar.length === 1) return similar[0];
  }
  return null;
};
