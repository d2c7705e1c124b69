package lua

// tailCall compiles return f(). The called function replaces the one that returns, so such calls
// use no stack and can repeat forever.
func (b *builder) tailCall(e *call) exec {
	free := b.freeReg
	defer func() { b.freeReg = free }()
	p, n, site := b.arguments(e)
	at, first := uint8(free), free+1
	return func(c *Call) controlFlow {
		p.run(c)
		args, after := c.regs[first:first+n], first+n
		if p.more != nil {
			args, after = c.collect(site, first, n, p.more)
		}
		c.site = site
		f := c.regs[at]
		if f.isClosure() && f.fn().proto != nil {
			c.first[0], c.results = f, args
			return flowTailCall
		}
		c.setCurrent()
		c.setResults(c.callAny(f, args, after).values())
		return flowReturn
	}
}
