package main

import (
	"fmt"
	"hash/fnv"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// equal reports whether two values of a resource are the same.
func equal(s *tfprotov6.Schema, a, b *tfprotov6.DynamicValue) (bool, error) {
	x, err := a.Unmarshal(s.ValueType())
	if err != nil {
		return false, err
	}
	y, err := b.Unmarshal(s.ValueType())
	return err == nil && x.Equal(y), err
}

// complete fills a resource's null or unknown computed attributes by calling value.
func complete(s *tfprotov6.Schema, raw *tfprotov6.DynamicValue, value func(*tfprotov6.SchemaAttribute) tftypes.Value) (
	*tfprotov6.DynamicValue, error) {
	t := s.ValueType()
	v, err := raw.Unmarshal(t)
	if err != nil || v.IsNull() { // null: the resource is being deleted
		return raw, err
	}
	attributes := map[string]tftypes.Value{}
	if err := v.As(&attributes); err != nil {
		return nil, err
	}
	for _, a := range s.Block.Attributes {
		if v := attributes[a.Name]; a.Computed && (v.IsNull() || !v.IsKnown()) {
			attributes[a.Name] = value(a)
		}
	}
	done, err := tfprotov6.NewDynamicValue(t, tftypes.NewValue(t, attributes))
	return &done, err
}

// known holds the computed attributes whose value matters to modules, by type of resource and attribute.
var known = map[string]string{
	"aws_caller_identity.account_id": "123456789012",
	"aws_partition.partition":        "aws",
	"aws_region.region":              "us-east-1",
}

// invent generates fake computed attributes. Hashing the configuration keeps resources distinct.
func invent(resource string, config *tfprotov6.DynamicValue) func(*tfprotov6.SchemaAttribute) tftypes.Value {
	return func(a *tfprotov6.SchemaAttribute) tftypes.Value {
		h := fnv.New32a()
		fmt.Fprint(h, resource, a.Name, config.MsgPack)
		text := fmt.Sprintf("%s-%08x", a.Name, h.Sum32())
		if v, ok := known[resource+"."+a.Name]; ok {
			text = v
		} else if a.Name == "arn" {
			text = fmt.Sprintf("arn:aws:test:us-east-1:123456789012:%s/%08x", resource, h.Sum32())
		}
		t := a.ValueType()
		value := tftypes.NewValue(tftypes.String, text)
		switch {
		case t.Is(tftypes.String):
			return value
		case t.Equal(tftypes.List{ElementType: tftypes.String}), t.Equal(tftypes.Set{ElementType: tftypes.String}):
			return tftypes.NewValue(t, []tftypes.Value{value})
		}
		return tftypes.NewValue(t, nil)
	}
}
