package rdbfile

import "slices"

// knownTypes lists data types of common modules, by the module's name in INFO. Redis has no command that
// lists the data types of a module.
var knownTypes = map[string][]string{
	"vectorset":  {"vectorset"},
	"ReJSON":     {"ReJSON-RL"},
	"json":       {"ReJSON-RL"},
	"bf":         {"MBbloom--", "MBbloomCF"},
	"timeseries": {"TSDB-TYPE"},
	"search":     {},
}

// builtInModules are part of a server, and have no data types besides those in knownTypes.
var builtInModules = []string{"lua", "vectorset"}

// MissingTypes returns the module data types that a server with the given modules certainly cannot load.
func (n Needs) MissingTypes(modules []string) []string {
	return slices.DeleteFunc(slices.Clone(n.ModuleTypes), func(dataType string) bool {
		return slices.ContainsFunc(modules, func(module string) bool { return mayProvide(module, dataType) })
	})
}

func mayProvide(module, dataType string) bool {
	types, isKnownModule := knownTypes[module]
	if slices.Contains(builtInModules, module) || isKnownModule && isKnownType(dataType) {
		return slices.Contains(types, dataType)
	}
	return true
}

func isKnownType(dataType string) bool {
	for _, types := range knownTypes {
		if slices.Contains(types, dataType) {
			return true
		}
	}
	return false
}
