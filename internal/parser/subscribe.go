package parser

import "strconv"

// subscribe parses the rest of SUBSCRIBE.
func (p *parser) subscribe() *Subscribe {
	p.take("to")
	s := &Subscribe{Query: p.queryOrTable()}
	if p.take("after") {
		checkpoint, err := strconv.ParseUint(p.peek(0).text, 10, 63)
		if p.peek(0).kind != number || err != nil {
			p.expected("the number of a checkpoint")
		}
		p.next()
		s.After = &checkpoint
	}
	return s
}

// copySubscription parses the rest of COPY (SUBSCRIBE.
func (p *parser) copySubscription() *Subscribe {
	s := p.subscribe()
	p.expect(")")
	p.expect("to")
	p.expect("stdout")
	s.Copy = p.copyFormat()
	return s
}
