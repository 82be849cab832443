package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestExternalUsersKeepTheirNewestRoles(t *testing.T) {
	b := newBroker(t)
	b.tick(1000)
	now, anna := b.m.cluster.wall.now, command.Subject{Name: "ldap:anna"}
	put := func(asOf int64, roles ...string) {
		b.do(1, &command.ExternalUserPut{Name: anna.Name, AsOf: asOf, Roles: roles})
		b.accepted(command.EffectUser)
	}
	put(now-30, command.RoleClient, "missing")
	b.connectAs(1, &command.ConnOpen{Local: 1, Principal: anna.Name, ContainerID: "c"})
	limited, _ := b.m.Access(anna)
	limited.Limits.Connections = 7
	b.do(1, &command.AccessPut{Subject: anna, Revision: command.AnyRevision, Access: limited.Access})
	b.accepted(command.EffectUser)
	limited.Tokens = []command.APIToken{{Name: "outlives the account"}}
	b.do(1, &command.AccessPut{Subject: anna, Revision: command.AnyRevision, Access: limited.Access})
	wantCondition(t, b.one(command.EffectUser), command.CondNotAllowed)

	put(now - 10)
	b.one(command.EffectConnEnded)
	put(now-20, command.RoleAdmin)
	if p := b.m.Permit(anna.Name); len(p.Grants) != 0 || p.Limits.Connections != 7 {
		t.Errorf("after a revocation and an older token: %+v", p)
	}
}

func TestNoNameIsBothLocalAndExternal(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: "ldap:local"})
	b.do(1, &command.ExternalUserPut{Name: "ldap:local", Roles: []string{command.RoleAdmin}})
	wantCondition(t, b.one(command.EffectUser), command.CondNotAllowed)
	b.do(1, &command.ExternalUserPut{Name: "admin", Roles: []string{command.RoleAdmin}})
	wantCondition(t, b.one(command.EffectUser), command.CondInvalid)
	b.do(1, &command.ExternalUserPut{Name: "oidc:x", Roles: []string{command.RoleAdmin}})
	b.do(1, &command.UserPut{Rule: command.UserChange, Name: "oidc:x"})
	wantCondition(t, b.one(command.EffectUser), command.CondNotAllowed)
	if _, local := b.m.User("oidc:x"); local {
		t.Error("a certificate or a password could log in as the external user")
	}
}

func TestIdleExternalUserMakesRoomForANewOne(t *testing.T) {
	b := newBroker(t)
	for _, name := range []string{"ldap:busy", "ldap:idle"} {
		b.do(1, &command.ExternalUserPut{Name: name, Roles: []string{command.RoleClient}})
	}
	b.connectAs(1, &command.ConnOpen{Local: 1, Principal: "ldap:busy", ContainerID: "c"})
	b.m.access.externals = maxUsers
	var p plan
	if no := b.m.operator.checkExternalUserPut(&command.ExternalUserPut{Name: "ldap:new"}, &p); no != nil ||
		p.evicted.name != "ldap:idle" {
		t.Errorf("refusal %v, evicted %+v", no, p.evicted)
	}
}

func TestOnlyClustersWithoutEarlierUsersOfferPlain(t *testing.T) {
	for level, want := range map[uint32]bool{command.Level3: false, command.Level4: true} {
		b := newBrokerAt(t, level)
		b.do(1, &command.UserPut{Rule: command.UserNew, Name: "admin"})
		if level < command.Level4 {
			b.finalize()
		}
		b.do(1, &command.UserPut{Rule: command.UserNew, Name: "later"})
		if offers, final := b.m.OffersPlain(); offers != want || !final {
			t.Errorf("first user at level %d: offers %v, final %v", level, offers, final)
		}
	}
}

func TestConnectionKeepsTheRolesOfItsCredential(t *testing.T) {
	const anna = "oidc:anna"
	b := newBroker(t)
	setRole := func(perms command.Permission) {
		b.do(1, &command.AccessPut{
			Subject: command.Subject{Role: true, Name: "shop"}, Revision: command.AnyRevision,
			Access: command.Access{Grants: []command.Grant{{Pattern: "orders", Perms: perms}}},
		})
	}
	setRole(command.PermSend)
	b.do(1, &command.ExternalUserPut{Name: anna, Roles: []string{"shop"}})
	b.connectAs(1, &command.ConnOpen{Local: 1, Principal: anna, ContainerID: "c", Roles: []string{"shop"}})
	for _, others := range [][]string{{command.RoleAdmin}, nil} {
		b.do(1, &command.ExternalUserPut{Name: anna, Roles: others})
		permit, _ := b.one(command.EffectPermit).Detail.(*command.Permit)
		if !permit.Allows(command.PermSend, "orders") || permit.Has(command.PermManage) {
			t.Errorf("after a token with the roles %v: %+v", others, permit)
		}
	}
	setRole(command.PermBrowse)
	b.one(command.EffectConnEnded)
}
