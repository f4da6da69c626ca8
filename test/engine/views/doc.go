// Package views tests package view against the state of real jobs, and a model of that state.
package views
