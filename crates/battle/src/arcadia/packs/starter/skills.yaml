# Skills of the starter pack, by element. Each begins with a light and a steady attack and one that costs
# a lot; then a skill without damage, a Climax, and something special. Costs against power decide
# how long a battle takes: a turn gives 15 rage, hitting 15 more.

# Fire
- &light
  id: skill_cinder_flick
  element: Fire
  category: Physical
  target: opponent
  power: 45
  rage: 10
  accuracy: 100
- &steady
  id: skill_kiln_breath
  element: Fire
  category: Special
  target: opponent
  power: 65
  rage: 25
  accuracy: 95
- &heavy
  id: skill_furnace_charge
  element: Fire
  category: Physical
  target: opponent
  power: 100
  rage: 50
  accuracy: 85
- &status
  id: skill_warm_up
  element: Fire
  category: Status
  target: self
  power: 0
  rage: 10
  accuracy: 100
- &climax
  id: skill_hearth_unbound
  element: Fire
  category: Climax
  target: opponent
  power: 140
  rage: 90
  accuracy: 95
- <<: *steady
  id: skill_spark_volley
  element: Fire
  power: 18
  multihit: [2, 5]
  tags: [volley]
# Water
- <<: *light
  id: skill_brook_slap
  element: Water
- <<: *steady
  id: skill_spout_jet
  element: Water
- <<: *heavy
  id: skill_cataract_drop
  element: Water
  category: Special
- <<: *status
  id: skill_calm_pool
  element: Water
  tags: [guard]
  effect: [effect_calm_pool]
- <<: *climax
  id: skill_tide_of_ages
  element: Water
- <<: *steady
  id: skill_rain_needles
  element: Water
  power: 22
  multihit: 3
  tags: [volley]
# Grass
- <<: *light
  id: skill_twig_rap
  element: Grass
- <<: *steady
  id: skill_pollen_gust
  element: Grass
- <<: *heavy
  id: skill_trunk_swing
  element: Grass
- <<: *status
  id: skill_take_root
  element: Grass
  tags: [guard]
  effect: [effect_take_root]
- <<: *climax
  id: skill_wildwood_rising
  element: Grass
- <<: *light
  id: skill_seed_salvo
  element: Grass
  power: 16
  multihit: [2, 5]
  rage: 20
  tags: [volley]
# Electric
- <<: *light
  id: skill_static_nip
  element: Electric
- <<: *steady
  id: skill_arc_lash
  element: Electric
- <<: *heavy
  id: skill_capacitor_burst
  element: Electric
  category: Special
- <<: *status
  id: skill_overhum
  element: Electric
  tags: [guard]
  effect: [effect_overhum]
- <<: *climax
  id: skill_storm_cathedral
  element: Electric
- <<: *light
  id: skill_quick_jolt
  element: Electric
  power: 35
  priority: 1
  rage: 15
  category: Special
# Ground
- <<: *light
  id: skill_pebble_kick
  element: Ground
- <<: *steady
  id: skill_silt_wave
  element: Ground
- <<: *heavy
  id: skill_quarry_fall
  element: Ground
- <<: *status
  id: skill_dig_in
  element: Ground
  tags: [guard]
  effect: [effect_dig_in]
- <<: *climax
  id: skill_bedrock_verdict
  element: Ground
- <<: *heavy
  id: skill_twin_boulders
  element: Ground
  power: 48
  multihit: 2
  tags: [volley]
# Ice
- <<: *light
  id: skill_sleet_jab
  element: Ice
- <<: *steady
  id: skill_hoar_mist
  element: Ice
- <<: *heavy
  id: skill_glacier_shove
  element: Ice
  category: Special
- <<: *status
  id: skill_thin_ice
  element: Ice
  target: opponent
  tags: [hinder]
  effect: [effect_thin_ice]
- <<: *climax
  id: skill_winter_without_end
  element: Ice
- <<: *steady
  id: skill_shard_fan
  element: Ice
  power: 20
  multihit: [2, 4]
  tags: [volley]
# Wind
- <<: *light
  id: skill_draft_cut
  element: Wind
- <<: *steady
  id: skill_whirl_ring
  element: Wind
- <<: *heavy
  id: skill_squall_hammer
  element: Wind
- <<: *status
  id: skill_fair_breeze
  element: Wind
  tags: [guard]
  effect: [effect_fair_breeze]
- <<: *climax
  id: skill_eye_of_the_gale
  element: Wind
- <<: *light
  id: skill_first_gust
  element: Wind
  power: 38
  priority: 2
  rage: 20
  category: Special
# Flying
- <<: *light
  id: skill_wing_tip
  element: Flying
- <<: *steady
  id: skill_thermal_dive
  element: Flying
- <<: *heavy
  id: skill_skyfall_stoop
  element: Flying
- <<: *status
  id: skill_spread_wings
  element: Flying
  tags: [guard]
  effect: [effect_spread_wings]
- <<: *climax
  id: skill_horizon_breaker
  element: Flying
- <<: *light
  id: skill_peck_flurry
  element: Flying
  power: 17
  multihit: [2, 5]
  rage: 20
  tags: [volley]
# Psychic
- <<: *light
  id: skill_stray_thought
  element: Psychic
- <<: *steady
  id: skill_mind_ripple
  element: Psychic
- <<: *heavy
  id: skill_dream_weight
  element: Psychic
  category: Special
- <<: *status
  id: skill_hush
  element: Psychic
  target: opponent
  tags: [hinder]
  effect: [effect_hush]
- <<: *climax
  id: skill_thousandfold_eye
  element: Psychic
- <<: *steady
  id: skill_foreseen_blow
  element: Psychic
  power: 62
  sureHit: true
# Fighting
- <<: *light
  id: skill_palm_check
  element: Fighting
- <<: *steady
  id: skill_guard_breaker
  element: Fighting
- <<: *heavy
  id: skill_full_body_throw
  element: Fighting
- <<: *status
  id: skill_deep_breath
  element: Fighting
  tags: [guard]
  effect: [effect_deep_breath]
- <<: *climax
  id: skill_last_round_bell
  element: Fighting
- <<: *light
  id: skill_one_two
  element: Fighting
  power: 28
  multihit: 2
  rage: 20
  tags: [volley]
# Light
- <<: *light
  id: skill_glint
  element: Light
- <<: *steady
  id: skill_beam_weave
  element: Light
- <<: *heavy
  id: skill_noon_lance
  element: Light
  category: Special
- <<: *status
  id: skill_soft_glow
  element: Light
  tags: [guard]
  effect: [effect_soft_glow]
- <<: *climax
  id: skill_first_dawn
  element: Light
- <<: *steady
  id: skill_unerring_ray
  element: Light
  power: 58
  sureHit: true
# Shadow
- <<: *light
  id: skill_gloom_scratch
  element: Shadow
- <<: *steady
  id: skill_umbra_coil
  element: Shadow
- <<: *heavy
  id: skill_midnight_press
  element: Shadow
- <<: *status
  id: skill_long_shadow
  element: Shadow
  target: opponent
  tags: [hinder]
  effect: [effect_long_shadow]
- <<: *climax
  id: skill_moonless_hour
  element: Shadow
- <<: *light
  id: skill_from_behind
  element: Shadow
  power: 40
  priority: 1
  rage: 20
# Dragon
- <<: *light
  id: skill_scale_graze
  element: Dragon
- <<: *steady
  id: skill_ember_roar
  element: Dragon
- <<: *heavy
  id: skill_elder_tail
  element: Dragon
- <<: *status
  id: skill_old_pride
  element: Dragon
  tags: [guard]
  effect: [effect_old_pride]
- <<: *climax
  id: skill_crown_of_wyrms
  element: Dragon
- <<: *steady
  id: skill_claw_pair
  element: Dragon
  power: 36
  multihit: 2
  rage: 30
  tags: [volley]
# Normal
- <<: *light
  id: skill_plain_bump
  element: Normal
- <<: *steady
  id: skill_loud_call
  element: Normal
- <<: *heavy
  id: skill_headlong_rush
  element: Normal
- <<: *status
  id: skill_short_rest
  element: Normal
  tags: [guard]
  effect: [effect_short_rest]
- <<: *climax
  id: skill_everything_at_once
  element: Normal
- <<: *light
  id: skill_head_start
  element: Normal
  power: 40
  priority: 2
  rage: 15
# Bug
- <<: *light
  id: skill_mandible_snap
  element: Bug
- <<: *steady
  id: skill_wing_hum
  element: Bug
- <<: *heavy
  id: skill_shell_ram
  element: Bug
- <<: *status
  id: skill_harden_shell
  element: Bug
  tags: [guard]
  effect: [effect_harden_shell]
- <<: *climax
  id: skill_swarm_chorus
  element: Bug
- <<: *light
  id: skill_hundred_feet
  element: Bug
  power: 15
  multihit: [3, 6]
  rage: 20
  tags: [volley]
# Desert
- <<: *light
  id: skill_grit_spit
  element: Desert
- <<: *steady
  id: skill_mirage_wave
  element: Desert
- <<: *heavy
  id: skill_dune_collapse
  element: Desert
- <<: *status
  id: skill_sand_veil
  element: Desert
  target: opponent
  tags: [hinder]
  effect: [effect_sand_veil]
- <<: *climax
  id: skill_sea_of_glass
  element: Desert
- <<: *light
  id: skill_certain_thirst
  element: Desert
  power: 44
  sureHit: true
  rage: 15
