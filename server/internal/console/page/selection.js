// A refresh replaces the whole screen. What the user has selected is selected again, if the new screen still has that text.

// saveSelection returns a function that restores the selection within root.
export function saveSelection(root) {
	const selection = getSelection();
	if (selection.isCollapsed || !root.contains(selection.anchorNode)) return () => {};
	const range = selection.getRangeAt(0), text = range.toString(), before = new Range();
	before.setStart(root, 0);
	before.setEnd(range.startContainer, range.startOffset);
	const offset = before.toString().length;
	return () => {
		const all = root.textContent, places = [all.indexOf(text, offset), all.lastIndexOf(text, offset)].filter(at => at >= 0);
		const [nearest] = places.sort((a, b) => Math.abs(a - offset) - Math.abs(b - offset));
		if (text && places.length) selection.setBaseAndExtent(...pointAt(root, nearest), ...pointAt(root, nearest + text.length - 1, 1));
	};
}

// pointAt returns the text node that has a character of root's text, and the offset in that node.
function pointAt(root, offset, plus = 0) {
	const nodes = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
	while (nodes.nextNode() && offset >= nodes.currentNode.length) offset -= nodes.currentNode.length;
	return [nodes.currentNode, offset + plus];
}
