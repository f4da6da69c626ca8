package process

import (
	"fmt"
	"math"

	"github.com/sabot-stream/sabot/internal/base"
)

// modelList is a list: its elements, including expired elements that have not been swept, and the
// times of their last use.
type modelList struct {
	live     bool // with a TTL: an element was appended and has not expired
	used     base.Time
	elements []modelValue
}

func (m *processModel) list(k *modelKey, name string, now base.Time) listOps {
	ttl := modelTTLs[name]
	// open calls f with the indices of the elements that have not expired.
	open := func(f func(l *modelList, living []int)) {
		l := k.lists[name]
		var living []int
		if ttl.units > 0 && (!l.live || m.expired(name, l.used, now)) {
			l.live = false
		} else {
			if ttl.onRead {
				l.used = max(l.used, now)
			}
			for i, v := range l.elements {
				if !m.expired(name, v.used, now) {
					living = append(living, i)
				}
			}
		}
		f(&l, living)
		k.lists[name] = l
	}
	read := func(l *modelList, i int) string {
		if ttl.onRead {
			v := &l.elements[i]
			v.used = max(v.used, now)
		}
		return l.elements[i].text
	}
	return listOps{
		add: func(ns ...int64) {
			l := k.lists[name]
			if ttl.units > 0 && len(ns) > 0 {
				if !l.live || m.expired(name, l.used, now) {
					l = modelList{live: true, used: now}
				}
				l.used = max(l.used, now)
			}
			for _, n := range ns {
				l.elements = append(l.elements, modelValue{text: modelFormatters[name](n), used: now})
			}
			k.lists[name] = l
		},
		get: func(i int) (text string, ok bool) {
			text = modelAbsent[name]
			open(func(l *modelList, living []int) {
				if ok = i >= 0 && i < len(living); ok {
					text = read(l, living[i])
				}
			})
			return text, ok
		},
		len: func() (n int) {
			open(func(_ *modelList, living []int) { n = len(living) })
			return n
		},
		all: func(limit int) (out []string) {
			open(func(l *modelList, living []int) {
				for i, at := range living[:min(limit, len(living))] {
					out = append(out, fmt.Sprintf("%d=%q", i, read(l, at)))
				}
			})
			return out
		},
		clear: func() { delete(k.lists, name) },
	}
}

// accumulator models a handle that aggregates numbers. Its state is a value of the same name.
func (m *processModel) accumulator(k *modelKey, name string, now base.Time, overflow *error) accumulatorOps {
	text := map[string]func(modelValue) string{
		"sum":   func(v modelValue) string { return fmt.Sprint(v.n) },
		"count": func(v modelValue) string { return fmt.Sprint(v.n) },
		"mean":  func(v modelValue) string { return fmt.Sprintf("%d/%d", v.n, v.m) },
	}[name]
	get := func() (v modelValue, ok bool) {
		if v, ok = k.values[name]; ok && m.expired(name, v.used, now) {
			delete(k.values, name)
			return modelValue{}, false
		}
		return v, ok
	}
	return accumulatorOps{
		add: func(n int64) {
			v, had := get()
			if name == "count" && ((n > 0 && v.n > math.MaxInt64-n) || (n < 0 && v.n < math.MinInt64-n)) {
				if *overflow == nil {
					*overflow = fmt.Errorf("the counter %q overflows int64: %d + %d", name, v.n, n)
				}
				return
			}
			v = modelValue{n: v.n + n, m: v.m + 1, used: stamp(v, had, now)}
			k.values[name] = v
			if name == "count" && v.n == 0 {
				delete(k.values, name)
			}
		},
		get: func() (string, bool) {
			v, ok := get()
			switch {
			case name == "count":
				return text(v), true
			case !ok:
				return modelAbsent[name], false
			}
			return text(v), true
		},
		clear: func() { delete(k.values, name) },
	}
}
