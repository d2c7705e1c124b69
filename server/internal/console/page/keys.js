// The second screen: who changed a key, when, and what its value was before.
import { request } from './api.js';
import { chart } from './chart.js';
import { bytes, bytesOf, clock, duration, el, grouped, heading, breakable, mark, excerpt, readable, same, sentence, show, table, unbroken, forbidden } from './dom.js';
import { valueOf } from './value.js';

const cache = { list: null, key: null }; // the last responses, with their requests
let open = null; // what press works on: { names, name, writes, at }

// forget drops the responses that another user got.
export function forget() { cache.list = cache.key = null; }

// nameIn reads a key name from the URL: text, or base64 for other bytes.
const nameIn = p => p.has('key64') ? { b64: p.get('key64') } : p.has('key') ? p.get('key') : null;

// link returns a URL with some parameters changed. Without at, it shows the current value.
function link(p, change) {
	const next = new URLSearchParams(p);
	for (const [name, value] of Object.entries(change)) {
		if (name === 'key') {
			next.delete('key');
			next.delete('key64');
			if (value !== null) typeof value === 'string' ? next.set('key', value) : next.set('key64', value.b64);
		} else if (value === null) next.delete(name);
		else next.set(name, value);
	}
	next.delete('keys');
	return `#keys&${next}`;
}

async function cached(slot, name, body, refresh) {
	if (refresh || !cache[slot] || !same(cache[slot].body, body)) {
		cache[slot] = { body, answer: await request(name, body) };
	}
	return cache[slot].answer;
}

// part shows an error instead of a part that could not be loaded.
const part = async make => {
	try {
		return await make();
	} catch (error) {
		if (!error.answer) throw error;
		return [error.answer, el('p', { class: 'summary bad' }, mark('bad'), ` ${error.message}`)];
	}
};

export async function keys(p, refresh) {
	const db = +p.get('db') || 0, name = nameIn(p);
	open = { names: [], name, writes: [], at: p.get('at'), p };
	const [answer, ...list] = await part(() => names(p, db, refresh));
	let view = [answer.data?.stale && stale(answer), el('p', { class: 'dim' }, 'Choose a key, or find one by its name.')];
	if (name !== null) [, ...view] = await part(() => key(p, db, name, answer, refresh));
	const parts = [el('aside', { class: name === null ? '' : 'secondary' }, name !== null && back(p, answer), finder(p, db), list), el('article', {}, view)];
	return { answer, parts };
}

const stale = answer => el('p', { class: 'summary warn stale' }, mark('warn'), el('b', {}, ' There is no quorum.'), ` This is the last known data${answer.shards && !answer.shard ? '' : ` of ${answer.source}`}; there may be newer writes.`);

function back(p, answer) {
	return el('p', { class: 'phone' }, el('a', { href: link(p, { key: null, at: null }) }, answer.data?.total >= 0 ? `‹ ${grouped(answer.data.total)} keys` : '‹ Keys'));
}

function finder(p, db) {
	const field = el('input', { id: 'find', type: 'search', placeholder: 'name, or pattern: config:*', value: p.get('find') ?? '', autocomplete: 'off', spellcheck: 'false' });
	const ago = p.get('as') ?? '';
	const choices = [['', 'now'], ['60', '1 minute ago'], ['300', '5 minutes ago'], ['3600', '1 hour ago']];
	const as = el('select', { id: 'as', change: e => { location.hash = link(p, { as: e.target.value || null }); } },
		choices.map(([value, title]) => el('option', { value, selected: value === ago }, title)));
	const number = el('input', { id: 'db', type: 'number', min: 0, value: db, change: e => { location.hash = link(p, { db: e.target.value, key: null, at: null }); } });
	const search = event => {
		event.preventDefault();
		const next = link(p, { find: field.value, key: null, at: null });
		if (next === location.hash) cache.list = null;
		next === location.hash ? dispatchEvent(new Event('hashchange')) : location.hash = next;
	};
	return el('form', { class: 'finder', submit: search }, el('label', { for: 'find' }, 'Find a key ', el('kbd', {}, '/')), field,
		el('div', { class: 'pair' }, el('div', {}, el('label', { for: 'as' }, 'Keys as of'), as), el('div', {}, el('label', { for: 'db' }, 'Database'), number)),
		el('button', { hidden: true })); // without one, Enter does not submit a form of two fields
}

async function names(p, db, refresh) {
	const find = p.get('find') ?? '';
	const answer = await cached('list', 'keys', { db, find, ago: +p.get('as') || 0, cursor: p.get('cursor') ?? '' }, refresh);
	const k = answer.data, lines = [k.exact, ...(k.lines ?? []).filter(l => !k.exact || !same(l.name.t, k.exact.name.t))].filter(Boolean);
	open.names = lines.filter(l => !l.count && !l.name.size).map(l => l.name.t);
	const item = l => {
		const text = [el('span', { class: 'name' }, l.name.size ? excerpt(l.name) : breakable(show(l.name.t)), l.count ? '*' : ''), el('span', { class: 'dim' }, l.count ? `${grouped(l.count)} ▸` : l.type)];
		if (l.name.size) return el('li', {}, el('span', { title: 'The name is too long to be opened here.' }, text));
		const href = l.count ? link(p, { find: typeof l.name.t === 'string' ? `${l.name.t}*` : null, key: null, at: null }) : link(p, { key: l.name.t, at: null });
		return el('li', {}, el('a', { href, id: `key ${show(l.name.t)}`, 'aria-current': same(l.name.t, open.name) && !l.count }, text));
	};
	const scanned = k.nolist ? sentence(`Keys are not listed: enter a full name. ${k.nolist}`) : k.total < 0 ? '' : k.cursor ? `${grouped(k.scanned)} of ${grouped(k.total)} keys of database ${db} were scanned.` : k.total === 1 ? `The only key of database ${db} was scanned.` : `All ${grouped(k.total)} keys of database ${db} were scanned.`;
	return [answer, (k.missing ?? []).map(text => el('p', { class: 'summary warn' }, mark('warn'), ` ${text}`)), el('ul', { class: 'names' }, lines.map(item)), !lines.length && find && el('p', {}, 'No key matches ', el('code', {}, readable(find)), '.'),
		el('p', { class: 'dim' }, k.more > 0 && `${grouped(k.more)} more lines are omitted: search for a longer prefix. `, scanned, ' ',
			k.cursor && el('a', { href: link(p, { cursor: k.cursor }) }, 'Continue the scan'))];
}

async function key(p, db, name, list, refresh) {
	const before = p.get('before') ?? '';
	const answer = await cached('key', 'key', { db, key: name, before }, refresh || !p.has('at'));
	const k = answer.data, writes = k.writes ?? [];
	const at = p.get('at') ?? writes[0]?.rev ?? '';
	const picked = writes.findIndex(w => w.rev === at), write = writes[picked], newest = picked === 0 && !before;
	open = { ...open, writes, at };
	const exists = k.type !== 'none';
	const size = ['string', 'ReJSON-RL'].includes(k.type) ? bytes(k.size) : elements(k.type, k.size);
	const where = `database ${db}${answer.shard ? `, shard ${answer.shard}` : ''}`;
	const about = exists ? `${k.type}, ${size}, ${k.ttl < 0 ? 'no expiry' : `expires in ${duration(k.ttl / 1000)}`}, ${where}` : `does not exist, ${where}`;
	const old = +at <= +k.compacted; // nothing is left to compare this write with
	const value = await part(() => valueOf(p, db, name, { at: newest && old ? '' : at, newest, exists, large: k.large, link: change => link(p, change), step: steps(p, writes, picked) }));
	const oldest = k.since ? ` of ${clock(k.since * 1000, answer.at)}` : '';
	const gone = !newest && p.get('at') && +p.get('at') < +k.compacted && el('div', { class: 'summary note' }, el('b', {}, `Revision ${grouped(p.get('at'))} is compacted. `),
		`The oldest readable revision is ${grouped(k.compacted)}${oldest}, and the value is shown as of then.`);
	return [answer, k.stale && stale(answer),
		el('div', { class: 'title' }, el('h1', {}, el('code', {}, breakable(show(name))), ' ', el('span', { class: 'dim' }, about)), copyButtons(name, k, at, newest, value[0])),
		!newest && p.get('at') && el('p', { class: 'old-revision' }, `This is revision ${grouped(at)}${write?.at ? `, of ${clock(write.at * 1000, answer.at)}` : ''}. `, el('a', { class: 'button', id: 'now', href: link(p, { at: null, before: null }) }, 'Back to now')),
		gone, write && change(write, newest ? `Last ${old || k.stale ? 'known ' : ''}change` : 'This change', answer.at), writes.length > 0 && strip(p, k, writes, at, answer.at),
		el('div', { class: 'halves' }, k.nohistory ? forbidden('History', k.nohistory) : history(p, k, writes, at, answer.at), el('section', { class: 'value' }, value.slice(1)))];
}

// change is the headline of the screen.
function change(write, title, now) {
	const ago = write.at ? `, ${duration(now / 1000 - write.at)} ago` : '';
	const by = write.client && [el('b', {}, show(write.client)), write.node && ` through ${show(write.node)}`, write.at ? ' ' : ', '];
	return el('div', { class: 'summary change' }, el('p', { class: 'dim' }, `${title}${ago}`), el('div', { class: 'large' }, changes(write, 4)),
		el('p', {}, by, write.at ? `at ${clock(write.at * 1000, now)}, ` : '', `revision ${grouped(write.rev)}`));
}

const units = { hash: ['field', 'fields'], list: ['item', 'items'], 'MBbloom--': ['item', 'items'], stream: ['entry', 'entries'] };
const elements = (type, n) => `${grouped(n)} ${(units[type] ?? ['member', 'members'])[n === 1 ? 0 : 1]}`;

const was = p => el('del', {}, excerpt(p)), is = p => el('ins', {}, excerpt(p));

// changes describes what a write did, one line per element.
function changes(write, limit = Infinity) {
	const all = write.changes ?? [], left = Math.max(0, all.length - limit) + (write.more ?? 0);
	const lines = all.slice(0, limit).map(c => {
		const name = c.element && el('code', {}, excerpt(c.element));
		const before = c.compacted ? el('span', { class: 'dim' }, 'compacted') : c.before && c.before.t !== undefined && was(c.before);
		switch (c.kind) {
		case 'create': return `created, a ${c.type}${c.count ? ` of ${elements(c.type, c.count)}` : ''}`;
		case 'touch': return 'time to live changed, or renamed';
		case 'del': return before ? ['deleted, was ', before] : 'deleted';
		case 'remove': return name ? [name, ' ', before && [before, ' → '], el('span', { class: 'dim' }, 'removed')] : 'an item was removed';
		case 'set': return before ? same(c.before, c.after) && !c.compacted ? ['rewritten as ', is(c.after)] : [before, ' → ', is(c.after)] : ['created as ', is(c.after)];
		}
		if (c.type === 'list') return ['item ', is(c.after)];
		if (!c.after) return [name, ' ', el('ins', {}, 'added')];
		if (same(c.before, c.after)) return [name, ' ', is(c.after), el('span', { class: 'dim' }, ' unchanged')];
		return [name, ' ', before ? [before, ' → '] : '', is(c.after)];
	});
	if (write.truncated) lines.push('and more changes');
	else if (left) lines.push(`and ${grouped(left)} more change${left === 1 ? '' : 's'}`);
	return lines.map(l => el('div', {}, l));
}

// strip shows when the key changed, from the oldest retained write to now. A click selects the write that was current at that time; the list below does the same by keyboard.
function strip(p, k, writes, at, now) {
	const timed = writes.filter(w => w.at);
	if (!timed.length) return null;
	const end = now / 1000, first = writes.at(-1).changes?.[0];
	const created = !k.next && (first?.kind === 'create' || first?.kind === 'set' && !first.before && !first.compacted);
	const from = Math.min(created || !k.since ? timed.at(-1).at : Math.min(k.since, timed.at(-1).at), end - 60);
	const draw = width => {
		const x = t => Math.min(width - 2, 1 + (width - 3) * (t - from) / (end - from));
		const hatched = created ? 0 : 12;
		const step = [10, 60, 120, 300, 600, 1800, 3600, 21600, 86400].find(s => x(from + s) > 70) ?? 604800;
		const labels = [];
		for (let t = Math.ceil(from / step) * step; t < end; t += step) {
			if (x(t) > 100 && x(t) < width - 55) labels.push(el('text', { x: x(t), y: 28, 'text-anchor': 'middle' }, clock(t * 1000, t * 1000).slice(0, step < 60 ? 8 : 5)));
		}
		return [el('rect', { class: 'track', x: .5, y: .5, width: width - 1, height: 14 }),
			hatched && el('g', { class: 'hatched' }, [2, 6, 10].map(d => el('line', { x1: d, x2: d + 4, y1: 14, y2: 1 })), el('title', {}, 'compacted')),
			timed.map(w => el('rect', { class: w.rev === at ? 'tick picked' : 'tick', x: x(w.at), y: 1, width: w.rev === at ? 4 : 2, height: 13 })), labels,
			el('text', { x: 0, y: 28 }, `${clock(from * 1000, from * 1000).slice(0, 5)}${created ? ' created' : ''}`), el('text', { x: width, y: 28, 'text-anchor': 'end' }, 'now')];
	};
	draw.height = 32;
	const element = chart(draw, `${timed.length} writes since ${clock(from * 1000, now)}`);
	element.classList.add('strip');
	element.addEventListener('click', event => {
		const box = element.getBoundingClientRect(), t = from + (end - from) * (event.clientX - box.left + 3) / box.width;
		location.hash = link(p, { at: (timed.find(w => w.at <= t) ?? timed.at(-1)).rev });
	});
	return element;
}

function history(p, k, writes, at, now) {
	const known = writes.some(w => w.at), named = writes.some(w => w.client);
	const columns = [...(known ? [['Time', 'time']] : []), ['Change', 'change'], ...(named ? [['Client', 'by'], ['Node', 'through']] : []), ['Revision', 'r revision']];
	const rows = writes.map(w => {
		const pick = text => el('a', { href: link(p, { at: w.rev }), id: `at-${w.rev}-${text === grouped(w.rev)}` }, text);
		const revision = known && w.at ? grouped(w.rev) : pick(grouped(w.rev));
		return { 'aria-current': w.rev === at, cells: [...(known ? [w.at ? pick(clock(w.at * 1000, now)) : '–'] : []), changes(w), ...(named ? [w.client ? unbroken(show(w.client)) : '–', w.node ? unbroken(show(w.node)) : ''] : []), revision] };
	});
	const count = `${writes.length} write${writes.length === 1 ? '' : 's'}, newest first`;
	const retention = k.retention ? `Retained for ${k.retention}${known ? '; times are exact to a second' : ''}.` : 'Retained without a time limit.';
	return el('section', { class: 'writes' }, heading('History', count), rows.length ? table('history', columns, rows) : el('p', {}, 'The last write is older than the retained history.'),
		el('p', { class: 'dim' }, p.has('before') && [el('a', { href: link(p, { before: null, at: null }) }, 'Newest writes'), ' '], k.next && [el('a', { href: link(p, { before: k.next, at: null }) }, 'Older writes'), ' '], retention));
}

// steps returns the URLs of the older and the newer write.
function steps(p, writes, picked) {
	const to = w => w && link(p, { at: w.rev });
	return picked < 0 ? {} : { older: to(writes[picked + 1]), newer: to(writes[picked - 1]) };
}

const reads = { 'ReJSON-RL': k => `JSON.GET ${k}`, 'MBbloom--': k => `BF.INFO ${k}`, vectorset: k => `VRANGE ${k} - + 100`, string: k => `GET ${k}`, hash: k => `HGETALL ${k}`, list: k => `LRANGE ${k} 0 99`, set: k => `SSCAN ${k} 0 COUNT 100`, zset: k => `ZRANGE ${k} 0 99 WITHSCORES`, stream: k => `XRANGE ${k} - + COUNT 100` };

// quoted quotes a name for redis-cli.
function quoted(name) {
	let out = '';
	for (const b of bytesOf(name)) out += b > 32 && b < 127 && !'"\'\\'.includes(String.fromCharCode(b)) ? String.fromCharCode(b) : `\\x${b.toString(16).padStart(2, '0')}`;
	return out.includes('\\') || out === '' ? `"${out}"` : out;
}

function copyButtons(name, k, at, newest, value) {
	const copy = make => async event => {
		const button = event.currentTarget, title = button.textContent;
		button.textContent = await toClipboard(make()) ? 'Copied' : 'Copy failed';
		setTimeout(() => { button.textContent = title; }, 1500);
	};
	const read = reads[k.type];
	return el('div', { class: 'buttons' },
		value?.data?.after?.text && !value.data.after.next && el('button', { id: 'copy-value', click: copy(() => show(value.data.after.text.t)) }, 'Copy value'),
		read && el('button', { id: 'copy-command', click: copy(() => `${newest || !at ? '' : `AT ${at} `}${read(quoted(name))}`) }, 'Copy command'));
}

async function toClipboard(text) {
	try {
		await navigator.clipboard.writeText(text);
		return true;
	} catch { // plain HTTP from another machine
		const area = el('textarea', {}, text);
		document.body.append(area);
		area.select();
		const done = document.execCommand('copy');
		area.remove();
		return done;
	}
}

// up returns the URL one level up: from an old revision to the current one, from a key to the list.
export function up(p) {
	const level = ['from', 'at', 'before'].some(name => p.has(name)) ? { from: null, at: null, before: null } : nameIn(p) !== null && { key: null };
	return level ? link(p, level) : null;
}

export function find() { document.getElementById('find')?.select(); }

// press moves through the list of keys and the writes, and reports whether the key is a shortcut.
export function press(k) {
	if (!open || !document.querySelector('main.keys')) return false;
	const at = open.names.findIndex(n => same(n, open.name)), write = open.writes.findIndex(w => w.rev === open.at);
	const name = { j: open.names[at + 1], k: open.names[at - 1] }[k];
	const next = { '[': open.writes[write + 1], ']': open.writes[write - 1] }[k];
	if (name !== undefined) location.hash = link(open.p, { key: name, at: null, before: null });
	else if (next) location.hash = link(open.p, { at: next.rev });
	return 'jk[]'.includes(k);
}
