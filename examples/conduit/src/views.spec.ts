import { testViews } from 'tideline/views';
import { articles, cards, favorites, tags, users } from './views.js';

const time = '2026-03-01T09:00:00.000Z';
const profile = { username: 'ann', bio: null, image: null };
const card = { slug: 's', title: 't', description: 'd', author: 'ann', createdAt: time, updatedAt: time };

test('a card has a profile and a count of favorites but no body, and a tag counts its articles', () => {
  const conduit = testViews([cards, tags]);
  conduit.put(users, 'ann', { ...profile, email: 'ann@example.com', password: 'hash' });
  conduit.put(articles, 'a1', { ...card, body: 'long', tagList: ['tea', 'cups'] });
  conduit.put(articles, 'a2', { ...card, body: 'long', tagList: ['tea'] });
  for (const user of ['bob', 'cy']) conduit.put(favorites, `${user}/a1`, { user, article: 'a1' });
  expect(conduit.rows(cards)).toEqual({
    a1: { ...card, profile, tagList: ['tea', 'cups'], favoritesCount: 2 },
    a2: { ...card, profile, tagList: ['tea'], favoritesCount: 0 },
  });
  expect(conduit.rows(tags)).toEqual({ tea: { tag: 'tea', articles: 2 }, cups: { tag: 'cups', articles: 1 } });
});
