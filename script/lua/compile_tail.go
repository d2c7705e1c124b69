package lua

// tailCall compiles return f(). The called function replaces the one that returns, so such calls
// use no stack and can repeat forever.
func (fc *functionCompiler) tailCall(e *call) exec {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	p, n, site := fc.arguments(e)
	at, first := uint8(free), free+1
	return func(c *Call) controlFlow {
		p.run(c)
		args, after := c.registers[first:first+n], first+n
		if p.multiValueLastArg != nil {
			args, after = c.collect(site, first, n, p.multiValueLastArg)
		}
		c.siteIndex = site
		f := c.registers[at]
		if f.isClosure() && f.fn().proto != nil {
			c.firstResult[0], c.results = f, args
			return flowTailCall
		}
		c.setCurrent()
		c.setResults(c.callAny(f, args, after).values())
		return flowReturn
	}
}
