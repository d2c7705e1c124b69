// The value of a key, next to its value before the selected write.
import { request } from './api.js';
import { bytes, bytesOf, el, grouped, heading, excerpt, readable, same, unbroken } from './dom.js';

export async function valueOf(p, db, key, { at, newest, exists, large, link, step }) {
	const title = el('div', { class: 'title' }, el('h2', {}, 'Value'), el('div', { class: 'buttons' }, button('‹ Older', step.older, 'older'), button('Newer ›', step.newer, 'newer')));
	const currentOnly = large || !at;
	if (currentOnly && !exists) return [null, title, el('p', { class: 'dim' }, 'No value.')];
	const from = p.get('from') ?? '';
	const answer = await request('value', { db, key, at: currentOnly ? '' : at, from });
	const v = answer.data;
	const before = v.before?.type === 'none' ? null : v.before, after = v.after?.type === 'none' ? null : v.after;
	const present = currentOnly && (v.stale ? 'Last known' : 'Now');
	at = v.oldest ?? at;
	const body = after?.text || before?.text ? texts(before, after, at, present) : elements(before, after, at, present, v.compacted);
	const more = after && [
		after.next && el('a', { class: 'button', id: 'next', href: link({ from: after.next }) }, after.text ? 'Next 4 kB' : `Next ${after.items?.length ?? ''}`),
		from && el('a', { class: 'button', href: link({ from: null }) }, 'From the beginning'),
		['list', 'zset'].includes(after.type) && after.size > 100 && offsetForm(link, after),
		after.type === 'string' && after.text && after.size > 0 && download(db, key, currentOnly ? '' : at)];
	const notes = [v.compacted && 'The previous value is compacted.', large && 'The key is too large to show old versions; its history is still available.',
		newest && exists && !large && !v.stale && (currentOnly ? 'This is the current value.' : 'No later write: this is the current value.')].filter(Boolean);
	return [answer, title, body, el('div', { class: 'more' }, more), notes.length > 0 && el('p', { class: 'dim' }, notes.join(' '))];
}

const button = (title, href, id) => href ? el('a', { class: 'button', href, id }, title) : el('span', { class: 'button off', 'aria-disabled': 'true' }, title);

function offsetForm(link, view) {
	const field = el('input', { type: 'number', id: 'from', min: 0, max: view.size - 1, value: view.from });
	return el('form', { submit: e => { e.preventDefault(); location.hash = link({ from: field.value }); } }, el('label', { for: 'from' }, 'from item '), field);
}

// download is a form, so that the browser saves the response.
function download(db, key, at) {
	return el('form', { method: 'post', action: 'download' }, el('input', { type: 'hidden', name: 'q', value: JSON.stringify({ db, key, at }) }), el('button', {}, 'Download'));
}

// present is the title of a value that is shown by itself, and false if the previous value is shown too.
function texts(before, after, at, present) {
	const text = view => view?.text ? view.text.t : null;
	const a = text(before), b = text(after);
	const one = (view, other, title, tag) => view && [heading(title, bytes(view.size)), view.text ? shown(view, other, tag) : el('p', {}, `a ${view.type}`)];
	if (present) return one(after, null, present, 'ins');
	return [one(after, a, `After, ${grouped(at)}`, 'ins'), same(a, b) ? null : one(before, b, `Before, ${grouped(at - 1)}`, 'del')];
}

function shown(view, other, tag) {
	const text = view.text.t;
	if (typeof text !== 'string') return el('pre', { class: 'hex' }, dump(bytesOf(text), view.from));
	if (text === '') return el('p', { class: 'dim' }, 'The string is empty.');
	const laid = t => typeof t === 'string' ? layOut(t) : '';
	const own = laid(text), previous = laid(other);
	if (!previous || own === previous) return el('pre', {}, readable(own, true));
	let start = 0, end = 0;
	while (start < own.length && own[start] === previous[start]) start++;
	while (end < own.length - start && end < previous.length - start && own.at(-1 - end) === previous.at(-1 - end)) end++;
	const part = (i, j) => readable(own.slice(i, j), true);
	return el('pre', {}, part(0, start), el(tag, {}, part(start, own.length - end)), part(own.length - end));
}

// dump formats bytes in hexadecimal, with their text on the right.
function dump(list, from) {
	const lines = [];
	for (let i = 0; i < list.length; i += 8) {
		const row = [...list.slice(i, i + 8)];
		const hex = row.map(b => b.toString(16).padStart(2, '0')).join(' ').padEnd(23);
		lines.push(`${(from + i).toString(16).padStart(6, '0')}  ${hex}  ${row.map(b => b >= 32 && b < 127 ? String.fromCharCode(b) : '·').join('')}`);
	}
	return lines.join('\n');
}

// layOut indents JSON without reading its numbers, which may be larger than JavaScript's.
export function layOut(text) {
	if (!/^[[{]/.test(text)) return text;
	try {
		JSON.parse(text);
	} catch {
		return text;
	}
	let out = '', depth = 0;
	const line = () => `\n${'  '.repeat(depth)}`;
	for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
		if (token === '{' || token === '[') { depth++; out += token + line(); }
		else if (token === '}' || token === ']') { depth--; out = /[[{]\s*$/.test(out) ? out.trimEnd() + token : out + line() + token; }
		else out += token === ',' ? token + line() : token === ':' ? ': ' : token;
	}
	return out;
}

// elements lists the old and the new elements in one table, and marks what differs.
function elements(before, after, at, present, compacted) {
	const old = before?.items ?? [], now = after?.items ?? [], type = after?.type ?? before?.type;
	const isList = type === 'list', wide = ['hash', 'zset', 'stream', 'MBbloom--', 'vectorset'].includes(type);
	const both = !present && !compacted && before;
	const head = { hash: 'Field', zset: 'Member', set: 'Member', vectorset: 'Member', stream: 'ID', list: 'Item', 'MBbloom--': 'Property' }[type];
	const name = (row, view, i) => isList ? grouped((view?.from ?? 0) + i) : row[0];
	const rows = new Map();
	const add = (list, view, column) => list.forEach((row, i) => {
		const id = JSON.stringify(name(row, view, i));
		if (!rows.has(id)) rows.set(id, { name: name(row, view, i) });
		rows.get(id)[column] = isList ? row[0] : wide ? row[1] : row[0];
	});
	add(now, after, 'after');
	if (both) add(old, before, 'before');
	const cell = (value, tag, marked) => el('td', { role: 'cell', class: 'code' }, value ? marked ? el(tag, {}, excerpt(value)) : excerpt(value) : el('span', { class: 'dim' }, '–'));
	const body = [...rows.values()].map(r => {
		const differs = both && !same(r.before, r.after);
		return el('tr', { role: 'row', 'aria-current': differs }, (wide || isList) && el('td', { role: 'rowheader', class: 'code' }, isList ? r.name : unbroken(excerpt(r.name))),
			both && cell(r.before, 'del', differs), cell(r.after, 'ins', differs));
	});
	if (type === 'hash') body.sort((x, y) => x.textContent < y.textContent ? -1 : 1);
	const titles = [(wide || isList) && head, both && `Before, ${grouped(at - 1)}`, present ? wide || isList ? 'Value' : head : `After, ${grouped(at)}`].filter(Boolean);
	if (!body.length) return el('p', { class: 'dim' }, type === 'ReJSON-RL' ? 'The document is too large to be shown.' : 'No value.');
	return el('table', { role: 'table', class: 'elements', 'aria-label': 'Value' }, el('thead', { role: 'rowgroup' }, el('tr', { role: 'row' }, titles.map(t => el('th', { role: 'columnheader', scope: 'col' }, t)))),
		el('tbody', { role: 'rowgroup' }, body));
}
