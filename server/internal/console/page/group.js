// The first screen: are reads and writes served, what may still fail, and what helps.
import { ask } from './ask.js';
import { chart, lines } from './chart.js';
import { bytes, clock, el, grouped, heading, mark, sentence, table, unbroken, verdict, withheld } from './dom.js';

export async function group(place) {
	const long = place.has('long');
	const answer = await ask('group', { long });
	const g = answer.data;
	const v = g.verdict;
	const parts = [el('div', { class: 'top' }, verdict(v.state, sentence(v.title), sentence(v.text)),
		v.help && el('dl', { class: 'help' }, v.help.map(h => el('div', {}, el('dt', {}, h.case), el('dd', {}, sentence(h.do))))))];
	if (g.shards) parts.push(shards(g.shards));
	if (g.members) parts.push(members(g), g.nocharts ? withheld('Load', g.nocharts) : charts(g, answer.at, long));
	parts.push(el('div', { class: 'halves' }, g.members && alarms(g), g.nolog ? withheld('Log', g.nolog) : log(g, answer)));
	return { answer, state: v.state, parts };
}

function shards(list) {
	const columns = [['Shard', 'node'], ['State', 'state'], ['Leader', 'code'], ['Slots'], ['Keys', 'r'], ['Memory', 'r'], ['Notes']];
	const rows = list.map(([id, state, leader, slots, keys, size, notes]) => {
		const sign = ['ok', 'moving', 'leaving'].includes(state) ? 'ok' : 'bad';
		return { cells: [id, el('span', { class: sign }, mark(sign), ' ', state), leader, slots, keys >= 0 && grouped(keys), size >= 0 && bytes(+size), notes].map(c => c || '–') };
	});
	return el('section', {}, heading('Shards', 'the rest of this page shows the shard of this node'), table('nodes shards', columns, rows));
}

function members(g) {
	const columns = [['Node', 'node'], ['State', 'state'], ['Role'], ['Address', 'code'], ['Version'], ['Up', 'r'], ['Behind', 'r'], ['Disk sync', 'r'], ['Clients', 'r'], ['Memory', 'r'], ['Data on disk', 'r'], ['Disk free', 'r']];
	const rows = g.members.map(m => ({
		cells: [unbroken(m.name), el('span', { class: m.mark }, mark(m.mark), ' ', m.state), m.role, m.address && unbroken(m.address), m.version, m.up, m.behind, m.sync, m.clients, m.memory, m.disk, m.free].map(c => c || '–'),
	}));
	return el('section', {}, heading('Nodes', `group of ${g.members.length}, term ${g.term}, revision ${grouped(g.revision)}`), table('nodes', columns, rows));
}

function charts(g, now, long) {
	const from = now - g.span * 1000;
	const lost = g.members.filter(m => m.lost).map(m => ({ name: m.name, at: m.lost }));
	const series = (column, unit) => g.members.map((m, colour) => {
		const f = m.figures, values = (f && f[column]) || [];
		return { name: m.name, colour, points: values.map((v, i) => [f.now - (values.length - 1 - i) * f.step, v < 0 ? null : v / unit]) };
	}).filter(s => s.points.length);
	const newest = s => s.points.at(-1)[1];
	const one = (title, unit, column, by, named, said, limit) => {
		const all = series(column, by);
		const values = all.map(newest).filter(v => v !== null);
		const [figure, note] = values.length ? said(values) : ['–', ''];
		const label = `${title}: ${all.map(s => `${s.name} ${newest(s) === null ? 'none' : +newest(s).toPrecision(3)}`).join(', ')}`;
		return el('figure', {}, el('figcaption', {}, el('span', {}, el('b', {}, title), ' ', el('span', { class: 'dim' }, unit)), el('span', {}, el('b', {}, figure), note)),
			chart(lines({ from, to: now, series: all, lost, named, limit: limit / by }), label));
	};
	const short = n => String(+n.toPrecision(2));
	const whole = n => n > 0 && n < 10 ? short(n) : grouped(Math.round(n)), MB = 2 ** 20;
	return el('section', {},
		el('h2', {}, spans(long), ' ', el('span', { class: 'dim' }, 'kept by each node; a line ends where its node was lost')),
		el('div', { class: 'charts' },
			one('Commands', 'per second', 'commands', 1, true, v => [whole(v.reduce((a, b) => a + b, 0)), ' in all']),
			one('A write takes', 'ms, mean', 'write', 1000, false, v => [short(Math.max(...v)), ' now']),
			one('Memory', 'MB', 'memory', MB, false, v => [whole(Math.max(...v)), g.maxmemory ? ` of ${whole(g.maxmemory / MB)}` : ', no limit'], g.maxmemory),
			one('Data on disk', 'MB', 'disk', MB, false, v => [whole(Math.max(...v)), g.quota ? ` of ${whole(g.quota / MB)}` : ', no quota'], g.quota)));
}

function spans(long) {
	const short = 'Last 15 minutes', far = '6 hours';
	return long ? [el('a', { href: '#group', id: 'short' }, short), ' ', far] : [short, ' ', el('a', { href: '#group&long', id: 'long' }, far)];
}

function alarms(g) {
	if (!g.alarms?.length) {
		return el('section', {}, heading('Alarms'), el('p', {}, mark('ok'), ' None is raised.'),
			el('p', { class: 'dim' }, 'NOSPACE would refuse growing writes on all nodes; CORRUPT would name a node whose content differs.'));
	}
	return el('section', {}, heading('Alarms'), el('ul', { class: 'rows' }, g.alarms.map(a => el('li', {}, el('b', {}, mark('warn'), ' ', a.name), ` ${a.member}: ${a.reason}.`))));
}

function log(g, answer) {
	return el('section', {}, heading(`Log of ${answer.node}`, 'newest first'), el('ol', { class: 'rows log' }, (g.log ?? []).map(l => el('li', { class: l.level.toLowerCase() },
		el('time', {}, clock(l.first, answer.at)),
		el('div', {}, l.text, ' ', el('code', { class: 'dim' }, l.attrs), l.count > 1 && [el('b', {}, ` × ${grouped(l.count)}`), `, last ${clock(l.last, answer.at)}`])))));
}
