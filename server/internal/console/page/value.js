// What a key holds, beside what it held before the write that is picked.
import { ask } from './ask.js';
import { bytes, bytesOf, el, grouped, heading, piece, readable, same, unbroken } from './dom.js';

export async function valueOf(p, db, key, { at, newest, exists, large, link, step }) {
	const title = el('div', { class: 'title' }, el('h2', {}, 'Value'), el('div', { class: 'buttons' }, button('‹ Older', step.older, 'older'), button('Newer ›', step.newer, 'newer')));
	const alone = large || !at; // as it is now
	if (alone && !exists) return [null, title, el('p', { class: 'dim' }, 'There is none.')];
	const from = p.get('from') ?? '';
	const answer = await ask('value', { db, key, at: alone ? '' : at, from });
	const v = answer.data;
	const before = v.before?.type === 'none' ? null : v.before, after = v.after?.type === 'none' ? null : v.after;
	const present = alone && (v.stale ? 'Last known' : 'Now');
	at = v.oldest ?? at;
	const body = after?.text || before?.text ? texts(before, after, at, present) : elements(before, after, at, present, v.gone);
	const more = after && [
		after.next && el('a', { class: 'button', id: 'next', href: link({ from: after.next }) }, after.text ? 'Next 4 kB' : `Next ${after.items?.length ?? ''}`),
		from && el('a', { class: 'button', href: link({ from: null }) }, 'From the beginning'),
		['list', 'zset'].includes(after.type) && after.size > 100 && place(link, after),
		after.text && after.size > 0 && download(db, key, alone ? '' : at)];
	const notes = [v.gone && 'What was before is compacted.', large && 'Too large to be shown as it was; its history can be read.',
		newest && exists && !large && !v.stale && (alone ? 'This is the value now.' : 'No write since: this is the value now.')].filter(Boolean);
	return [answer, title, body, el('div', { class: 'more' }, more), notes.length > 0 && el('p', { class: 'dim' }, notes.join(' '))];
}

const button = (title, href, id) => href ? el('a', { class: 'button', href, id }, title) : el('span', { class: 'button off', 'aria-disabled': 'true' }, title);

function place(link, view) {
	const field = el('input', { type: 'number', id: 'from', min: 0, max: view.size - 1, value: view.from });
	return el('form', { submit: e => { e.preventDefault(); location.hash = link({ from: field.value }); } }, el('label', { for: 'from' }, 'from item '), field);
}

// download is a form, so that the browser saves what comes.
function download(db, key, at) {
	return el('form', { method: 'post', action: 'download' }, el('input', { type: 'hidden', name: 'q', value: JSON.stringify({ db, key, at }) }), el('button', {}, 'Download'));
}

// present is the title of a value that is shown alone, and false for one beside the value before it.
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
	if (text === '') return el('p', { class: 'dim' }, 'It is empty.');
	const laid = t => typeof t === 'string' ? layOut(t) : '';
	const own = laid(text), rival = laid(other);
	if (!rival || own === rival) return el('pre', {}, readable(own, true));
	let start = 0, end = 0;
	while (start < own.length && own[start] === rival[start]) start++;
	while (end < own.length - start && end < rival.length - start && own.at(-1 - end) === rival.at(-1 - end)) end++;
	const part = (i, j) => readable(own.slice(i, j), true);
	return el('pre', {}, part(0, start), el(tag, {}, part(start, own.length - end)), part(own.length - end));
}

// dump is bytes in hexadecimal, with their text beside them.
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

// elements lists what both sides hold in one table, and marks what differs.
function elements(before, after, at, present, gone) {
	const old = before?.items ?? [], now = after?.items ?? [], type = after?.type ?? before?.type;
	const place = type === 'list', wide = ['hash', 'zset', 'stream'].includes(type);
	const both = !present && !gone && before;
	const head = { hash: 'Field', zset: 'Member', set: 'Member', stream: 'Id', list: 'Item' }[type];
	const name = (row, view, i) => place ? grouped((view?.from ?? 0) + i) : row[0];
	const rows = new Map();
	const add = (list, view, side) => list.forEach((row, i) => {
		const id = JSON.stringify(name(row, view, i));
		if (!rows.has(id)) rows.set(id, { name: name(row, view, i) });
		rows.get(id)[side] = place ? row[0] : wide ? row[1] : row[0];
	});
	add(now, after, 'after');
	if (both) add(old, before, 'before');
	const cell = (value, tag, marked) => el('td', { role: 'cell', class: 'code' }, value ? marked ? el(tag, {}, piece(value)) : piece(value) : el('span', { class: 'dim' }, '–'));
	const body = [...rows.values()].map(r => {
		const differs = both && !same(r.before, r.after);
		return el('tr', { role: 'row', 'aria-current': differs }, (wide || place) && el('td', { role: 'rowheader', class: 'code' }, place ? r.name : unbroken(piece(r.name))),
			both && cell(r.before, 'del', differs), cell(r.after, 'ins', differs));
	});
	if (type === 'hash') body.sort((x, y) => x.textContent < y.textContent ? -1 : 1);
	const titles = [(wide || place) && head, both && `Before, ${grouped(at - 1)}`, present ? wide || place ? 'Value' : head : `After, ${grouped(at)}`].filter(Boolean);
	if (!body.length) return el('p', { class: 'dim' }, 'There is none.');
	return el('table', { role: 'table', class: 'elements', 'aria-label': 'Value' }, el('thead', { role: 'rowgroup' }, el('tr', { role: 'row' }, titles.map(t => el('th', { role: 'columnheader', scope: 'col' }, t)))),
		el('tbody', { role: 'rowgroup' }, body));
}
