package sentinelport

import "fmt"

type event struct{ channel, text string }

// eventsBetween returns what a Sentinel publishes when it sees the group change.
func eventsBetween(before, after groupView) (list []event) {
	if !before.hasLeader() {
		return nil
	}
	add := func(happened bool, channel, text string) {
		if happened {
			list = append(list, event{channel, text})
		}
	}
	switched := before.leader.address() != after.leader.address()
	old, _ := after.find(before.leader.address())
	failed := switched && old.IsSilent
	add(failed, "+sdown", "master "+before.masterText())
	add(failed, "+odown", fmt.Sprintf("master %s #quorum %d/%[2]d", before.masterText(), after.quorum()))
	add(before.term != after.term, "+new-epoch", fmt.Sprint(after.term))
	add(switched, "+switch-master", fmt.Sprintf("%s %s %d", before.masterText(), after.leader.Host, after.leader.Port))
	for _, m := range after.members {
		was, known := before.find(m.address())
		if !m.IsLeader {
			text := fmt.Sprintf("slave %s %s %d @ %s", m.address(), m.Host, m.Port, after.masterText())
			add(switched || !known || was.IsHidden && !m.IsHidden, "+slave", text) // node-redis ignores +switch-master
			add(was.RunID != "" && was.RunID != m.RunID, "+reboot", text)
			add(m.IsDown && (switched || !was.IsDown), "+sdown", text)
			add(!m.IsDown && was.IsDown, "-sdown", text)
		}
		if m.isOtherSentinel() {
			text := fmt.Sprintf("sentinel %s %s %d @ %s", m.RunID, m.Host, m.SentinelPort, after.masterText())
			add(was.SentinelPort != m.SentinelPort, "+sentinel", text)
			add(m.IsDown && !was.IsDown, "+sdown", text)
			add(!m.IsDown && was.IsDown, "-sdown", text)
		}
	}
	for _, m := range before.members {
		_, stays := after.find(m.address())
		add(!stays && !m.IsDown, "+sdown", fmt.Sprintf("slave %s %s %d @ %s", m.address(), m.Host, m.Port, after.masterText()))
	}
	return list
}

func (g groupView) masterText() string {
	return fmt.Sprintf("%s %s %d", g.name, g.leader.Host, g.leader.Port)
}
